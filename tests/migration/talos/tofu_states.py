"""Build an OpenTofu state with VMs, and import it with --adopt."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from tests.compatibility.pins import assert_pinned_keys
from tests.migration.talos.clusters import EXAMPLES, MACHINES, configurations

TEXTS = configurations(EXAMPLES["addresses_and_a_vip"])
UUID = "6f2c1d7e-5b0a-4c3e-9a41-{}{:011}"
Resources = dict[str, list[dict[str, Any]]]


def resource_id(kind: str, name: str) -> str:
    """Return a distinct ID for each kind of resource of each node."""
    return UUID.format(kind, list(MACHINES).index(name))


def imported(
    resources: Resources, tmp_path: Path, capsys: pytest.CaptureFixture[str], texts: Mapping[str, str] = TEXTS
) -> dict[str, Any]:
    """Import a state with these resources. Return the JSON output, with the parsed topology as ``cluster``."""
    applied = [{"node": MACHINES[name][0], "machine_configuration": text} for name, text in texts.items()]
    state = [
        {"type": kind, "name": "this", "instances": [{"attributes": attributes} for attributes in instances]}
        for kind, instances in {**resources, "talos_machine_configuration_apply": applied}.items()
    ]
    (tmp_path / "state.json").write_text(json.dumps({"version": 4, "resources": state}))
    arguments = ["import", "tofu", str(tmp_path / "state.json"), "--name", "imported", "--adopt", "--output", "json"]
    code = main(arguments)
    output = capsys.readouterr()
    assert code != 1, output.err
    result: dict[str, Any] = json.loads(output.out)
    assert_pinned_keys("import", result)
    assert (result["differences"], code) == ([], 2 if result["blanks"] else 0)
    cluster = yaml.safe_load(result["files"]["Pulumi.imported.yaml"])["config"]["talos-stacks:cluster"]
    return {**result, "cluster": cluster, "nodes": {node["name"]: node for node in cluster["nodes"]}}


def proxmox_vm(name: str, **attributes: Any) -> dict[str, Any]:
    """Return a VM as a stack would create it, with other attributes."""
    return {
        "name": name,
        "vm_id": 500 + list(TEXTS).index(name),
        "node_name": "pve1",
        "cpu": [{"cores": 4, "type": "host", "sockets": 1, "flags": []}],
        "memory": [{"dedicated": 8192, "floating": 0}],
        "disk": [{"interface": "scsi0", "size": 40, "datastore_id": "local-lvm", "cache": "none"}],
        "network_device": [{"bridge": "vmbr0", "vlan_id": 20}],
        "timeout_create": 1800,
        **attributes,
    }
