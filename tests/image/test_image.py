"""Tests of the image, and of the containers that a company runs from it."""

import json

import httpx
import pytest
from coincurve import PublicKey

from tests.image.engine import call, inspect
from tests.image.installation import Installation, until_holds
from tests.vertices.outside import keygen, new_party, sign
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
    assert {each["name"].lower() for each in installed} - {"pip"} | {"libcurl", "openssl"} <= listed


@pytest.mark.usefixtures("image")
def test_image_runs_the_installed_package_under_both_names_of_the_command() -> None:
    script = "vertex --version; manage.py --version; python manage.py --version; python -c 'import keys; print(keys)'"
    script += "; cd /tmp; for each in monitoring charts; do vertex init $each $each > /dev/null; done"
    script += "; test -s monitoring/dashboard.json; cmp monitoring/alerts.yaml charts/relay/alerts.yaml"
    *versions, module = call("run", "--rm", IMAGE, "sh", "-ec", script).splitlines()
    assert versions == [VERSION] * 3
    assert "site-packages" in module


def test_companies_with_one_image_have_the_same_code_hash(companies: list[Installation]) -> None:
    script = "from node.code_hash import code_hash; print(code_hash())"
    [printed] = {call("exec", each.containers("worker")[0], "python", "-c", script) for each in companies}
    assert len(printed.split()) == 8


def test_each_process_is_ready_and_has_only_the_secrets_that_it_needs(companies: list[Installation]) -> None:
    company = companies[0]
    secrets = {path.name: path.read_text().strip() for path in (company.directory / "secrets").iterdir()}
    shared = {"database_url", "redis_url", "secret_key", "private_ca"}
    shared |= {"relay_api_key", "relay_allowed", "relay_certificate"}
    own = {
        "web": {"admin_token", "metrics_token", "certificate"},
        "worker": {"master_key", "master_key_other", "mail_url"},
        "listen": {"siem_header"},
    }
    for process in PROCESSES:
        [container] = company.containers(process)
        call("exec", container, "python", "-m", "vertex.probe", process)
        assert set(call("exec", container, "ls", "/run/secrets").split()) == shared | own[process]
    for service in (*PROCESSES, "postgres", "backup", "redis", "proxy"):
        configuration = json.dumps(inspect(company.containers(service)[0]))
        assert [name for name, secret in secrets.items() if len(secret) > 1 and secret in configuration] == []


def test_metrics_pass_the_proxy_only_with_their_token(relay: Installation, companies: list[Installation]) -> None:
    expected = {relay: "relay_ready 1.0", companies[0]: 'vertex_certificate_expiry_seconds{certificate="own"}'}
    for each, sample in expected.items():
        assert httpx.get(f"{each.url}/metrics", timeout=60).status_code == 401
        headers = {"Authorization": f"Bearer {each.secret('metrics_token')}"}
        assert sample in httpx.get(f"{each.url}/metrics", headers=headers, timeout=60).text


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
        until_holds(lambda process=process: companies[0].is_well(process), 300)  # `backup` may begin after the others


def test_two_parties_generate_a_key_and_sign_behind_tls(companies: list[Installation]) -> None:
    holders = (companies * 2)[:2]
    parties = [new_party(each.url, each.secret("admin_token")) for each in holders]
    public_key = PublicKey(bytes.fromhex(keygen(parties, 2)))
    assert public_key.verify(bytes.fromhex(sign(parties, msg=b"hello".hex())["der"]), b"hello")
