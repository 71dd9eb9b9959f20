"""sops, and moto as a mock of AWS KMS. Everything stays on loopback, with credentials that no cloud knows."""

import os
from dataclasses import dataclass

import httpx
import pytest

from cluster.embedded import until
from cluster.ports import reserve_port
from cluster.process import Child, StartError, spawn
from tests.cloud.programs import install
from tests.faults.wire import Wire
from tests.programs import Project, env_with


@pytest.fixture(scope="package")
def project(tmp_path_factory):
    try:
        programs = install()
    except StartError as error:
        pytest.skip(str(error))
    folder, nowhere = tmp_path_factory.mktemp("cloud"), f"http://127.0.0.1:{reserve_port()}"
    isolation = {
        "HOME": str(folder),
        "AWS_ACCESS_KEY_ID": "dummy",
        "AWS_SECRET_ACCESS_KEY": "dummy",
        "AWS_CONFIG_FILE": os.devnull,
        "AWS_SHARED_CREDENTIALS_FILE": os.devnull,
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_ENDPOINT_URL": nowhere,
        "HTTPS_PROXY": nowhere,  # a program that ignored the endpoint would fail, instead of calling AWS
    }
    return Project(folder, env_with(*programs) | isolation)


@dataclass
class Kms:
    """A mock KMS. Vertices reach it through `wire`."""

    port: int
    child: Child
    wire: Wire

    def create_key(self):
        headers = {
            "X-Amz-Target": "TrentService.CreateKey",
            "Content-Type": "application/x-amz-json-1.1",
            "Authorization": "AWS4-HMAC-SHA256 Credential=dummy/20270101/us-east-1/kms/aws4_request",
        }
        response = httpx.post(f"http://127.0.0.1:{self.port}", headers=headers, content="{}", timeout=60)
        return response.raise_for_status().json()["KeyMetadata"]["Arn"]

    @property
    def requests(self):
        return self.child.log.read_text().count("POST /")


@pytest.fixture(scope="package")
def kms(project):
    port, log = reserve_port(), project.folder / "moto.log"
    command = [install()[1] / "moto_server", "--host=127.0.0.1", f"--port={port}"]
    child = spawn("moto", command, log=log, env=dict(project.env))
    try:
        until(lambda: "Running on" in log.read_text(), child)
        with Wire(("127.0.0.1", port)) as wire:
            yield Kms(port, child, wire)
    finally:
        child.kill()
