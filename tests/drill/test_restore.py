"""The drill of a lost database disk. It runs the commands of the recovery runbook."""

from tests.drill.test_backup import Database
from tests.image.engine import as_docker, call, inspect, run
from tests.tutorial import blocks_of
from tests.vertices.outside import keygen, new_party, sign


def test_runbook_restores_the_database_after_its_whole_volume_is_deleted(companies):
    alpha = companies[0]
    database = Database(alpha)
    database.wait_for_backup()
    parties = [new_party(company.url, company.secret("admin_token")) for company in companies]
    keygen(parties, 2)  # after the daily copy, so that only the streamed changes have this key
    database.wait_for_backup()

    [postgres] = alpha.containers("postgres")
    [volume] = [mount["Name"] for mount in inspect(postgres)["Mounts"] if mount["Type"] == "volume"]
    call("kill", postgres)
    call("rm", "--force", postgres)
    call("volume", "rm", volume)
    call("volume", "create", volume)

    [runbook] = [block for block in blocks_of("run/recovery.md") if "--rm restore" in block]
    *restore, doctor = runbook.splitlines()
    shell = {"cwd": alpha.directory, "env": as_docker(alpha.directory.parent)}
    run("bash", "-ec", "\n".join(restore), **shell)
    alpha.wait_ready()
    database.wait_for_backup()
    assert "nothing is wrong" in run("bash", "-ec", doctor.replace("exec", "exec -T"), **shell)
    sign(parties[:2])
