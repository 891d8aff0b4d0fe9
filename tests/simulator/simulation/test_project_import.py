"""What becomes of a stack that imports real machine secrets."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.simulator.project import asked, make_up_machine_secrets
from talos_stacks.simulator.stackfile import read

KEY = "talos-stacks:cluster"


def test_the_lab_makes_secrets_up_unless_it_is_told_to_import(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("LAB_IMPORT", raising=False)
    config: dict[str, Any] = {KEY: {"secrets": {"importFrom": "secrets.yaml"}}}
    make_up_machine_secrets(config)
    assert config == {KEY: {"secrets": {"generate": True}}}


def test_it_imports_where_that_is_asked_for(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LAB_IMPORT", "yes")
    config: dict[str, Any] = {KEY: {"secrets": {"importFrom": "secrets.yaml"}}}
    make_up_machine_secrets(config)
    assert config == {KEY: {"secrets": {"importFrom": "secrets.yaml"}}}


def test_passphrases_of_disks_are_made_up_too(tmp_path: Path) -> None:
    node = {"name": "w", "address": "192.0.2.1", "diskEncryption": {"nodeID": True, "passphrase": "diskPassphrase"}}
    stack = {"config": {KEY: {"platform": {"kind": "proxmox"}, "nodes": [node]}}}
    (tmp_path / "Pulumi.one.yaml").write_text(yaml.safe_dump(stack))
    assert asked(read("one", tmp_path), tmp_path).keys() == {"proxmoxApiToken", "diskPassphrase"}
