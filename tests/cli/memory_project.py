"""A project for the cluster in memory and the Pulumi CLI in memory."""

from functools import cache

from talos_stacks.core import tokens
from talos_stacks.machinery import client_certificate, generate_secrets, talosconfig
from tests.cli.destroy.support import write_stack
from tests.cli.states import exported
from tests.state.entries import membership, resource
from tests.versions import DEFAULT


@cache
def secrets():
    bundle = generate_secrets("v1.6")
    return bundle, client_certificate(bundle.os)


def write_project(memory, pulumi_cli, folder, monkeypatch, stack="lab"):
    """Change to the project, which also has the file `talosconfig`. Return the cluster in its stack file."""
    bundle, client = secrets()
    cluster_name = memory["cp1"].cluster_name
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
    monkeypatch.chdir(folder)
    monkeypatch.setenv("PULUMI_STACK", stack)
    monkeypatch.setenv("XDG_STATE_HOME", str(folder / "state"))
    (folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
    (folder / "talosconfig").write_text(talosconfig(cluster_name, bundle.os.crt, client))
    cluster = {
        "name": cluster_name,
        "versions": DEFAULT,
        "endpoint": "https://k8s.example.net:6443",
        "network": {"nodes": "192.0.2.0/24"},
        "platform": {"kind": "bare-metal"},
        "rollout": {"timeout": 30},
        "nodes": nodes,
    }
    write_stack(cluster, stack)
    return cluster
