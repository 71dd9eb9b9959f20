# PostgreSQL runs this once, in a new database. postgres.env contains verifiers instead of the passwords.
# In a database of the first release, the operator runs it to add the role for backups. It can be run again.
line="host replication vertex_backup all scram-sha-256"
grep -qxF "$line" "$PGDATA/pg_hba.conf" || echo "$line" >>"$PGDATA/pg_hba.conf"
psql --username "$POSTGRES_USER" --dbname "$POSTGRES_DB" --set ON_ERROR_STOP=1 \
    --set app="$VERTEX_APP_PASSWORD" --set backup="$VERTEX_BACKUP_PASSWORD" <<'SQL'
SELECT format('CREATE ROLE vertex_app LOGIN PASSWORD %L', :'app') WHERE to_regrole('vertex_app') IS NULL \gexec
SELECT 'CREATE ROLE vertex_backup LOGIN REPLICATION' WHERE to_regrole('vertex_backup') IS NULL \gexec
ALTER ROLE vertex_backup PASSWORD :'backup';
SELECT FROM pg_reload_conf();
SQL
