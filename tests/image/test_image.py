"""Test of the image as companies run it. Three companies generate a key, sign with it, change the quorum, and decide in
the console.
"""

import json
import re
from pathlib import Path

import httpx
import pytest
from playwright.sync_api import Browser, expect

from tests.cluster.outside import Party, in_parallel, keygen, new_party, reshare_body, reshare_of, room, sign, until
from tests.image.conftest import documented
from tests.image.engine import as_docker, call, inspect, run
from tests.image.installation import Installation, until_holds
from vertex.version import VERSION

IMAGE = "vertex"
PROCESSES = ("web", "worker", "listen")


@pytest.mark.usefixtures("image")
def test_image_has_licence_version_and_list_of_its_packages() -> None:
    labels = inspect(IMAGE)["Config"]["Labels"]
    assert labels["org.opencontainers.image.version"] == VERSION
    assert labels["org.opencontainers.image.licenses"] == "Apache-2.0"
    assert "Apache License" in call("run", "--rm", IMAGE, "cat", "LICENSE")
    listed = {each["name"].lower() for each in json.loads(call("run", "--rm", IMAGE, "cat", "sbom.json"))["components"]}
    installed = json.loads(call("run", "--rm", IMAGE, "python", "-m", "pip", "list", "--format", "json"))
    assert {each["name"].lower() for each in installed} - {"pip"} <= listed


@pytest.mark.usefixtures("image")
def test_image_runs_the_installed_package_under_both_names_of_the_command() -> None:
    script = "vertex --version; manage.py --version; python manage.py --version; python -c 'import keys; print(keys)'"
    *versions, module = call("run", "--rm", IMAGE, "sh", "-ec", script).splitlines()
    assert versions == [VERSION] * 3
    assert "site-packages" in module


def test_each_process_is_ready_and_has_only_the_secrets_that_it_needs(companies: list[Installation]) -> None:
    company = companies[0]
    secrets = {path.name: path.read_text().strip() for path in (company.directory / "secrets").iterdir()}
    shared = {"database_url", "redis_url", "secret_key", "relay_api_key", "relay_certificate"}
    own = {"web": {"admin_token", "metrics_token"}, "worker": {"master_key", "master_key_other"}, "listen": set()}
    for process in PROCESSES:
        [container] = company.containers(process)
        call("exec", container, "python", "-m", "vertex.probe", process)
        assert set(call("exec", container, "ls", "/run/secrets").split()) == shared | own[process]
    for service in (*PROCESSES, "postgres", "backup", "redis", "proxy"):
        configuration = json.dumps(inspect(company.containers(service)[0]))
        assert [name for name, secret in secrets.items() if len(secret) > 1 and secret in configuration] == []


def test_health_and_metrics_are_served_at_the_address_of_a_container(companies: list[Installation]) -> None:
    [container] = companies[0].containers("web")
    token = companies[0].secret("metrics_token")
    script = (
        "import sys, urllib.request as r\n"
        "headers = {'Authorization': sys.argv[1]}\n"
        "ask = lambda path: r.urlopen(r.Request('http://127.0.0.1:8000' + path, headers=headers))\n"
        "print(ask('/health/ready').status, ask('/metrics').status)"
    )
    assert call("exec", container, "python", "-c", script, f"Bearer {token}").split() == ["200", "200"]


@pytest.mark.parametrize(
    ("length", "message"),
    [(2_097_153, "the body is longer than 2097152 bytes"), (4_000_000, "the body is too long")],
    ids=["by the vertex", "by the proxy"],
)
def test_too_long_request_is_refused_with_an_error_of_the_api(
    companies: list[Installation], length: int, message: str
) -> None:
    answer = httpx.post(f"{companies[0].url}/create-room", content=b"x" * length, timeout=30)
    assert (answer.status_code, answer.json()) == (413, {"err_type": "bad_request_params", "err_msg": message})


def test_doctor_finds_nothing_wrong(companies: list[Installation]) -> None:
    for process in ("web", "worker"):
        until_holds(lambda process=process: companies[0].is_well(process))  # `backup` may begin after the others


def test_documented_commands_generate_a_key_and_sign(directory: Path) -> None:
    generate, sign = documented()[1:]
    printed = run("bash", "-euo", "pipefail", "-c", generate + sign, cwd=directory, env=as_docker(directory))
    signatures = re.findall(r'"der":"([0-9a-f]+)"', printed)
    assert len(signatures) == 2, printed
    assert len(set(signatures)) == 1


def test_companies_sign_and_change_their_quorum(browser: Browser, companies: list[Installation]) -> None:
    parties = [new_party(company.url, company.secret("admin_token")) for company in companies]
    public_key = keygen(parties, 2)
    sign(parties[:2])

    name = room(parties[0], 3)
    call_ = "POST /ecdsa/reshare/existing-party"
    bodies = [reshare_body(party, parties, 3, name) for party in parties]
    answers = in_parallel(
        *(
            lambda party=party, body=body: party.user.ok(call_, body)
            for party, body in zip(parties, bodies, strict=True)
        )
    )
    # n - t + 1 = 2 companies must confirm that their old shares may be deleted. In each company, two people must do so.
    for company, party in list(zip(companies, parties, strict=True))[:2]:
        until(lambda party=party: reshare_of(party)["stored"], 3)
        for person in company.passwords:
            _confirm(browser, company, person, reshare_of(party)["reshare_id"])
    renewed = [
        Party(party.admin, party.user, party.user_id, answer["key_id"], party.keygen_id)
        for party, answer in zip(parties, answers, strict=True)
    ]
    until(lambda: {party.key["state"] for party in renewed}, {"active"})
    assert {party.key["public_key"] for party in renewed} == {public_key}
    sign(renewed)
    assert (
        parties[0].user.refused(
            "POST /ecdsa/sign",
            {"key_id": parties[0].key_id, "msg": "00", "hash_algo": "sha256", "room_uuid": room(parties[0], 2)},
        )
        == "share_erased"
    )


def _confirm(browser: Browser, company: Installation, person: str, reshare_id: str) -> None:
    """Sign in as this person and confirm the deletion of the company's old share."""
    page = browser.new_page(ignore_https_errors=True)
    page.goto(f"{company.url}/console/")
    page.fill("input[name=username]", person)
    page.fill("input[name=password]", company.passwords[person])
    page.click("button[type=submit]")
    expect(page).to_have_url(f"{company.url}/console/")
    page.goto(f"{company.url}/console/reshare/reshare/{reshare_id}/change/")
    page.click("a.vx-button")
    while not page.locator("button", has_text="Confirm deletion").count():  # the test's time limit ends this loop
        page.wait_for_timeout(250)
        page.reload()
    page.fill("textarea[name=reason]", "the quorum changes")
    page.fill("input[name=password]", company.passwords[person])
    page.click("button:has-text('Confirm deletion')")
    expect(page.get_by_text(re.compile("Proposed: another operator|Confirmed: the share is erased"))).to_be_visible()
    page.close()
