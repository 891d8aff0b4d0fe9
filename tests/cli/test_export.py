"""`talos-stacks export` writes what the cluster runs."""

import shutil
from dataclasses import replace

import pytest

from talos_stacks.clients.talos import Credentials
from talos_stacks.engine import stack_file
from talos_stacks.engine.configs.rendered_configs import prepare
from talos_stacks.state.deployed import AppliedConfig
from tests.cli.states import deployed_state
from tests.docs.outputs import assert_documented
from tests.projects import files_added_by_git

pytestmark = pytest.mark.slow


@pytest.fixture
def deployed(bundle, checkout, monkeypatch):
    """The state of the stack `lab` after an update with the current files."""
    empty = deployed_state(bundle, Credentials(b"", b"", b""))
    prepared = prepare(stack_file.read("lab", checkout), empty)
    nodes = {
        node.name: AppliedConfig(f"::::::{node.name}", str(node.address), prepared.final(node))
        for node in prepared.plan.topology.nodes
    }
    state = replace(empty, nodes=nodes)
    monkeypatch.setattr("talos_stacks.engine.stack_state.read", lambda _: state)
    return state


@pytest.mark.parametrize("kind", ["talos", "kubernetes", "token"])
def test_unfinished_rotation_is_rejected(run, checkout, deployed, monkeypatch, kind):
    monkeypatch.setattr(
        "talos_stacks.engine.stack_state.read", lambda _: replace(deployed, started_rotations={kind: 1})
    )
    code, _, err = run("export", "--stack", "lab", "--out", "files")
    assert code == 1 and f"a rotation of lab is not complete ({kind})" in err and not (checkout / "files").exists()


@pytest.mark.usefixtures("deployed")
@pytest.mark.parametrize("command", [["export"], ["render", "--show-secrets"]])
def test_files_with_secrets_cannot_be_committed(command, run, checkout):
    before = files_added_by_git(checkout)
    assert run(*command, "--stack", "lab", "--out", "files")[0] == 0
    assert any((checkout / "files").rglob("*.yaml")) and files_added_by_git(checkout) == before


@pytest.mark.usefixtures("deployed")
def test_deployed_stack_has_no_warning(run, checkout):
    code, out, err = run("export", "--stack", "lab", "--out", "files")
    assert code == 0 and "not deployed" not in err + (checkout / "files/README.md").read_text()
    assert_documented("export", out + err)


@pytest.mark.usefixtures("deployed")
def test_deleted_export_has_nothing_that_the_state_lacks(run, checkout):
    assert "or delete them" in run("export", "--stack", "lab", "--out", "files")[2]
    kept = {path: path.read_text() for path in (checkout / "files").rglob("*.yaml")}
    shutil.rmtree(checkout / "files")
    assert run("export", "--stack", "lab", "--out", "files")[0] == 0
    assert checkout / "files/secrets.yaml" in kept and {path: path.read_text() for path in kept} == kept


def test_pending_changes_are_named_but_not_exported(run, checkout, deployed):
    (checkout / "patches/worker/90-own.yaml").write_text("machine: {sysctls: {vm.own: '1'}}\n")
    file, address = checkout / "Pulumi.lab.yaml", deployed.addresses["lab-worker-01"]
    moved = f"{address.rpartition('.')[0]}.99"
    file.write_text(file.read_text().replace(address, moved).replace("lab-worker-02", "lab-worker-09"))
    code, _, err = run("export", "--stack", "lab", "--out", "files")
    assert code == 0, err
    readme = (checkout / "files/README.md").read_text()
    for text in (err, readme):
        assert "vm.own" in text and f"lab-worker-01 is at {address}, but Pulumi.lab.yaml has {moved}" in text
        assert "lab-worker-02 is deployed, but" in text and "lab-worker-09 has no applied config yet" in text
    for name, config in deployed.configurations.items():
        assert (checkout / f"files/machines/{name}.yaml").read_text() == config
    assert f"--nodes {address} --file machines/lab-worker-01.yaml" in readme
    assert "--file machines/lab-worker-09.yaml" not in readme
    assert moved not in (checkout / "files/talosconfig").read_text()
