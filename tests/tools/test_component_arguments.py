"""The generator of the argument tables chooses one version of each Go module."""

import json

import pytest

from tests.engine.scripts import script
from tools.component_arguments.go_source import SourceError, download

VERSIONS = ["v1.4.9", "v1.4.10", "v1.4.11-rc.0", "v1.5.0-beta.0", "v1.5.0-rc.0", "v1.40.0"]


@pytest.fixture(autouse=True)
def go(tmp_path, monkeypatch):
    listing = f"[ $1 = list ] && echo '{json.dumps({'Versions': VERSIONS})}' && exit"
    script(tmp_path / "go", listing + """\nprintf '{"Version": "%s", "Dir": "."}' "${4#*@}" """)
    monkeypatch.setenv("PATH", str(tmp_path))


@pytest.mark.parametrize(("minor", "version"), [("v1.4", "v1.4.10"), ("v1.5", "v1.5.0-rc.0")])
def test_prerelease_is_read_only_while_there_is_no_release(minor, version):
    assert download("example.net/kettle", minor).version == version


def test_missing_minor_version_is_an_error():
    with pytest.raises(SourceError, match=r"lists no version v1\.6 of example\.net/kettle"):
        download("example.net/kettle", "v1.6")
