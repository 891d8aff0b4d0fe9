"""The lab for a program that has the topology."""

import pytest

from talos_stacks.simulator import control
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.lab import lifecycle
from talos_stacks.simulator.lab.declared import read_if_program_allows, read_with_program, require_isolation
from talos_stacks.simulator.lab.project import required_secrets
from talos_stacks.simulator.networking import namespace
from talos_stacks.simulator.stack import read
from tests.checkout import ROOT
from tests.pipelines.gitlab import commit, git
from tests.simulator.simulation.support import Lab
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow

NODE = {"name": "cp-1", "role": "controlplane", "address": "192.168.7.11", "installDisk": {"busPath": "/pci0/virtio2"}}
TOPOLOGY = {
    "name": "trial",
    "versions": dict(CONTRACT_1_13),
    "network": {"nodes": "192.168.7.0/24", "interface": "eth0"},
    "platform": {"kind": "bare-metal"},
    "allowSchedulingOnControlPlanes": True,
    "nodes": [NODE],
}
PATCHES = {"all/70-token.yaml.j2": 'machine: {env: {TOKEN: {{ secret("token") | flow }} }}'}


def write_program(lab: Lab, before: str = "", **keys: object) -> None:
    (lab.project / "Pulumi.trial.yaml").write_text("config: {}\n")
    (lab.project / "__main__.py").write_text(
        f"import pulumi, talos_stacks\n{before}\n"
        f"args = talos_stacks.ClusterArgs({TOPOLOGY | keys!r}, patches={PATCHES!r})\n"
        "for name, value in talos_stacks.Cluster('main', args).outputs.items():\n    pulumi.export(name, value)\n"
    )


def test_lab_gets_the_machines_and_the_secrets_of_the_program_and_needs_isolation(lab: Lab, monkeypatch) -> None:
    write_program(lab, nodes=[NODE | {"address": "127.0.79.11"}], network={"nodes": "127.0.79.0/24"})
    stack = read_with_program("trial", lab.project)
    assert [machine["address"] for machine in stack.hardware()] == ["127.0.79.11"]
    assert "token" in required_secrets(stack, lab.project)
    monkeypatch.setenv("LAB_NETWORK", "loopback")
    with pytest.raises(LabError, match="needs an isolated network"):
        lifecycle.should_isolate(stack, print)


def test_lab_leaves_the_machines_to_a_program_that_creates_them(lab: Lab) -> None:
    write_program(lab, "pulumi.CustomResource('lab:index:Machine', 'cp-1', {})")
    stack = read_with_program("trial", lab.project)
    assert stack.hardware() == [] and "token" in required_secrets(stack, lab.project)


def test_rehearsal_rejects_what_the_lab_cannot_replace_in_a_program(lab: Lab) -> None:
    write_program(lab, platform={"kind": "proxmox"}, secrets={"importFrom": "secrets.yaml"})
    result = lab.in_process("rehearse", "trial")
    assert result.returncode == 1 and "has the platform proxmox, secrets.importFrom in its topology" in result.stderr
    assert not lab.run().folder.exists()


def test_lab_starts_without_machines_if_the_program_fails_under_mocks(lab: Lab) -> None:
    write_program(lab, "raise ValueError('needs a real value')")
    lines: list[str] = []
    assert read_if_program_allows("trial", lab.project, lines.append).hardware() == []
    assert "__main__.py:2: fails under mocks: ValueError;" in lines[0]


def test_lab_on_loopback_addresses_rejects_a_topology_that_moves_into_the_program(lab: Lab) -> None:
    write_program(lab)
    run = lab.run()
    run.create()
    run.save(sealed=False)
    with pytest.raises(LabError, match="runs without one"):
        require_isolation(run, read("trial", lab.project))


def test_rehearsal_deploys_the_committed_program_and_adds_the_node_of_the_new_one(lab: Lab) -> None:
    if reason := namespace.unavailable_reason():
        pytest.skip(reason)
    (lab.project / ".venv").symlink_to(ROOT / ".venv")
    (lab.project / ".gitignore").write_text(".venv\n")
    write_program(lab)
    git(lab.project, "init", "--quiet")
    commit(lab.project)
    write_program(lab, nodes=[NODE, NODE | {"name": "w-1", "role": "worker", "address": "192.168.7.21"}])
    result = lab("rehearse", "trial")
    assert result.returncode == 0, result.stdout + result.stderr
    machines = control.list_machines(at=lab.run().socket)
    assert {machine["name"]: machine["role"] for machine in machines} == {"cp-1": "controlplane", "w-1": "worker"}
    assert "w-1" in (lab.project / "out/rehearsal-trial.html").read_text()
