"""A project for the cluster in memory. Its stack is `lab`, and its cluster is `memory`."""

from functools import cache

import pytest

from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from talos_stacks.pulumi_state import tokens
from tests.cli.destroy.support import write_stack
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.states import exported
from tests.deployed.entries import membership, resource
from tests.versions import DEFAULT


@cache
def secrets():
    bundle = generate_secrets("v1.6")
    return bundle, client_certificate(bundle.os)


@pytest.fixture
def pulumi_cli(tmp_path, monkeypatch):
    return memory_pulumi(tmp_path, monkeypatch)


@pytest.fixture(autouse=True)
def settings(memory, pulumi_cli, tmp_path, monkeypatch):
    """The cluster in the stack file. The project also has the file `talosconfig`."""
    bundle, client = secrets()
    state = [
        resource(tokens.SECRETS, "secrets") | exported(bundle, client)["deployment"]["resources"][-1],
        resource(tokens.BOOTSTRAP, "bootstrap"),
        resource(tokens.KUBECONFIG, "kubeconfig"),
    ]
    nodes = []
    for name, machine in memory.machines.items():
        if not machine.has_talos:
            continue
        inputs = {"node": machine.address, "machineConfigurationInput": machine.active_config}
        state.append(membership(name, machine.address, machineType=machine.role))
        state.append(resource(tokens.CONFIGURATION_APPLY, name, inputs=inputs))
        nodes.append(
            {"name": name, "role": machine.role, "address": machine.address, "installDisk": {"serial": "SYSTEM"}}
        )
    pulumi_cli.resources = state
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PULUMI_STACK", "lab")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    (tmp_path / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (tmp_path / "talosconfig").write_text(talosconfig("memory", bundle.os.crt, client))
    cluster = {
        "name": "memory",
        "versions": DEFAULT,
        "endpoint": "https://k8s.example.net:6443",
        "network": {"nodes": "192.0.2.0/24"},
        "platform": {"kind": "bare-metal"},
        "rollout": {"timeout": 30},
        "nodes": nodes,
    }
    write_stack(cluster)
    return cluster
