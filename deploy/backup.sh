#!/bin/bash
# Backup of a vertex's database (docs/run/recovery.md).
#   backup.sh keep             receive all changes, and copy the whole database once a day
#   backup.sh check            fail unless a copy was made in the last two days and since the last restore
#   backup.sh restore [TIME]   restore the newest state, or the state at TIME ("2026-12-17 12:00:00+00" or "newest")
#
# /backup/<timeline>-<start>/ contains copies of the database (whole/) and all changes since the first of them (wal/). Each
# restore begins a new timeline of PostgreSQL, so the changes after it are in a new folder.
set -euo pipefail
umask 077
DAYS=${BACKUP_DAYS:-14}
STAMP=%Y%m%dT%H%M%SZ
FORGET_RECOVERY='sed -i -e /^restore_command/d -e /^recovery_end_command/d -e /^recovery_target/d postgresql.auto.conf'
server=(-h postgres -U vertex_backup -w)

keep() {
    # A container's first process ignores signals without a trap, and PostgreSQL's image stops with SIGINT. Bash runs the
    # trap only after pg_receivewal has ended, so this keeps receiving changes until PostgreSQL stops or it is killed.
    trap 'exit 0' INT TERM
    export PGPASSWORD; PGPASSWORD=$(</run/secrets/backup_password)
    local timeline folder errors=/tmp/errors
    until timeline=$(psql "${server[@]}" -d postgres -Atc "SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"); do sleep 2; done
    folder=$(find /backup -maxdepth 1 -name "$timeline-*" | sort | tail -n 1)
    folder=${folder:-/backup/$timeline-$(date -u +$STAMP)}
    mkdir -p "$folder/wal" "$folder/whole"
    pg_receivewal "${server[@]}" --slot backup --create-slot --if-not-exists
    copy_daily "$folder" &
    pg_receivewal "${server[@]}" --slot backup --synchronous --no-loop -D "$folder/wal" 2> >(tee $errors >&2) || true
    # The server has deleted the next changes, because this service was down for too long. Begin a new folder.
    if grep -q -e 'already been removed' -e 'no longer' -e 'invalidated' -e 'not in this server' $errors; then
        pg_receivewal "${server[@]}" --slot backup --drop-slot
        mkdir "/backup/$timeline-$(date -u +$STAMP)"
    fi
    exit 1 # compose.yaml restarts this service
}

copy_daily() { # FOLDER
    local last=ok
    while true; do
        rm -rf "$1/new"
        report $last
        if [[ -z $(find "$1/whole" -mindepth 1 -maxdepth 1 -newermt '-1 day') ]]; then
            # Stream the changes during the copy, because the server may delete them before it ends. That takes a second
            # connection and a temporary slot. A copy gets its name when it is complete. Only then delete old copies.
            if pg_basebackup "${server[@]}" -D "$1/new" -F tar -z -X stream -c fast &&
                mv "$1/new" "$1/whole/$(date -u +$STAMP)"; then
                last=ok
                delete_old || true
            else
                last=failed
            fi
            report $last
        fi
        sleep 60
    done
}

# Record the time of the newest copy and the result of the last attempt for `doctor` (node/copies_check.py), which can't
# see the copies. This role may write no table, but it may change its own settings, and all roles can read them.
report() { # ok|failed
    local copy state
    copy=$(newest "$(date -u +$STAMP)" /backup/*/whole/*Z)
    state="copy=${copy##*/} attempt=$1"
    [[ ${BACKUP_PLACE:-} != backup ]] || state+=" place=volume"
    [[ $state != "${reported:-}" ]] || return 0
    # A synchronous replica that is down must not hold up the copies.
    if psql "${server[@]}" -d postgres -q -c "SET synchronous_commit = local" \
        -c "ALTER ROLE CURRENT_USER SET application_name = '$state'"; then
        reported=$state
    fi
}

delete_old() { # old copies, and the changes that no copy needs any more
    find /backup/*/whole -mindepth 1 -maxdepth 1 -not -newermt "-$DAYS days" -exec rm -rf {} +
    find /backup/*/wal -type f -not -name '*.history' -not -newermt "-$((DAYS + 1)) days" -delete
}

check() {
    [[ $(find "$(newest "$(date -u +$STAMP)" /backup/*-*Z)/whole" -mindepth 1 -maxdepth 1 -newermt '-2 days') ]]
}

restore() { # [TIME]
    local data=${PGDATA:?} new=${PGDATA:?}.new answer=0 time timeline whole
    # Some Compose versions ignore profiles, and start this service with every `up`. Only `run` attaches standard input.
    [[ ${1:-} || -t 0 || -p /dev/stdin || -S /dev/stdin ]] ||
        fail "nothing was restored. To restore the database, use: docker compose --profile restore run --rm restore newest"
    [[ ${1:-} != newest ]] || shift
    pg_isready -q -h postgres || answer=$?
    ((answer == 2)) || fail "postgres is running: stop it first" # 2: no answer
    time=$(date -u -d "${1:-now}" +$STAMP)
    timeline=$(newest "$time" /backup/*-*Z)
    whole=$(newest "$time" /backup/*/whole/*Z)
    [[ $whole ]] || fail "no copy of the database is older than ${1:-now}"
    rm -rf "$new"
    mkdir -p "$new"
    tar -xzf "$whole/base.tar.gz" -C "$new"
    # A copy without pg_wal.tar.gz has its changes in base.tar.gz, and may contain the folder of a restore.
    [[ ! -e $whole/pg_wal.tar.gz ]] || tar -xzf "$whole/pg_wal.tar.gz" -C "$new/pg_wal"
    rm -rf "$new/restored"
    mkdir "$new/restored"
    find /backup/*/wal -type f -exec cp {} "$new/restored" \;
    for each in "$new"/restored/*.partial; do # the last file in a folder was incomplete
        [[ ! -e $each ]] || ends_before "$each" "$new/pg_wal/$(basename "$each" .partial)" ||
            mv -n "$each" "${each%.partial}"
    done
    (cd "$new" && $FORGET_RECOVERY)
    timeline=${timeline##*/}
    {
        echo "restore_command = 'cp restored/%f %p'"
        # Otherwise each later copy and replica would contain these files and settings.
        echo "recovery_end_command = 'rm -rf restored; $FORGET_RECOVERY'"
        echo "recovery_target_timeline = $((16#${timeline%%-*}))"
        [[ -z ${1:-} ]] || echo "recovery_target_time = '$(date -u -d "$1" +'%F %T.%6N+00')'"
        [[ -z ${1:-} ]] || echo "recovery_target_action = promote"
    } >>"$new/postgresql.auto.conf"
    touch "$new/recovery.signal"
    chown postgres:postgres "${data%/*}" # on a new volume, mkdir has just created it for root only
    chown -R postgres:postgres "$new"
    chmod 0700 "$new"
    for each in /backup/*/whole/*Z; do # this restore undoes newer copies, so no later restore may use them
        [[ ! ${each##*/} > $time ]] || mv "$each" "$each.undone"
    done
    [[ ! -e $data ]] || mv "$data" "$data.before-$(date -u +$STAMP)"
    mv "$new" "$data"
    echo "restored from the copy ${whole##*/} and the changes since then: now run docker compose up -d"
}

# Recovery prefers a received file to the same file of the copy, even if it is shorter. Zeros fill the rest of both.
ends_before() { # FILE OTHER: succeed if OTHER exists, and FILE has a zero where they first differ
    local byte
    [[ -e $2 ]] && read -r _ byte _ < <(cmp -l "$1" "$2") && [[ $byte == 0 ]]
}

newest() { # TIME PATH…: print the path whose name contains the latest time that is not after TIME
    local time=$1 found='' each
    for each in "${@:2}"; do
        [[ -e $each && ! ${each: -16} > $time && ! ${each: -16} < ${found: -16} ]] && found=$each
    done
    echo "$found"
}

fail() {
    echo "$1" >&2
    exit 1
}

"${1:-keep}" "${@:2}"
