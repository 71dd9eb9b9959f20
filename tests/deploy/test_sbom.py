"""Test that the image's list of dependencies has the libraries that wheels bundle."""

import json
import re
from pathlib import Path

import pycurl
import pytest

from deploy.sbom import add_libraries


@pytest.mark.check
def test_pycurls_libraries_are_listed_with_their_versions(tmp_path):
    (file := tmp_path / "sbom.json").write_text('{"components": [{"name": "pycurl"}]}')
    add_libraries(file)
    listed = {each["name"]: each.get("version") for each in json.loads(file.read_text())["components"]}
    assert all(re.match(r"\d+\.\d+", listed[name]) for name in ("libcurl", "OpenSSL", "libssh2"))
    bundled = {f"pycurl.libs/{each.name}" for each in Path(pycurl.__file__).parents[1].glob("pycurl.libs/*")}
    assert {"pycurl"} < {"pycurl", *bundled} <= listed.keys()
