"""A command changes neither the state nor the project of a newer release."""

import json
from dataclasses import replace

import pytest

from talos_stacks.cli.commands.etcd import snapshot
from talos_stacks.core import tokens
from talos_stacks.core.errors import CliError
from talos_stacks.engine import stack_state
from talos_stacks.project import release
from talos_stacks.state.update_records import WRITTEN_BY
from tests.checkout import VERSION
from tests.docs.outputs import assert_documented

ADVICE = f"9.0.0, but this is {VERSION}; install 9.0.0 or newer, and then run `talos-stacks update`"


def unwrapped(text):
    return " ".join(text.split())


@pytest.fixture
def newer_state(checkout, fake_pulumi):
    """Give the fake Pulumi such a state, and return a function that adds keys to it."""
    kind = tokens.MACHINE_SECRETS
    resource = {"urn": f"urn:pulumi:lab::talos-stacks::{kind}::s", "type": kind, "outputs": {WRITTEN_BY: "9.0.0"}}

    def write(**others):
        (fake_pulumi / "stack").write_text(json.dumps({"deployment": {"resources": [resource], **others}}))

    (fake_pulumi / "whoami").write_text(json.dumps({"url": "gs://state"}))
    write()
    return write


def changing_calls(fake_pulumi):
    calls = (fake_pulumi / "arguments").read_text().splitlines()
    return [call for call in calls if not call.startswith(("whoami", "stack export", "stack --show-name"))]


@pytest.mark.parametrize(
    "command",
    [
        "up --yes",
        "replace lab-worker-01 --yes",
        "rotate-token --yes",
        "destroy --yes",
        "recover",
        "recover --restore 2026-01-01T00:00:00Z",
        "recover --talosconfig talosconfig --yes",
        "recover --forget-vm lab-worker-01",
        "recover --accept-vm lab-worker-01",
        "pulumi destroy --yes",
        "pulumi refresh --yes",
    ],
)
def test_command_rejects_the_state_of_a_newer_release(command, run, newer_state, fake_pulumi, fake_nodes):
    code, _, err = run(*command.split(), "--stack", "lab")
    assert code == 1 and "the state of lab was written by talos-stacks 9.0.0" in unwrapped(err)
    assert changing_calls(fake_pulumi) == []


def test_guide_shows_the_error_of_an_older_release(run, newer_state, fake_pulumi, fake_nodes):
    assert_documented("newer-release", run("up", "--yes", "--stack", "lab")[2])


def test_interrupted_update_of_a_newer_release_is_not_recovered(run, newer_state, fake_pulumi):
    newer_state(pending_operations=[{"type": "creating", "resource": {}}])
    code, _, err = run("up", "--yes", "--stack", "lab")
    assert (code, changing_calls(fake_pulumi)) == (1, []) and ADVICE in unwrapped(err)


@pytest.fixture
def newer_cluster(fake_nodes, monkeypatch):
    monkeypatch.setattr(stack_state, "read", lambda stack: replace(fake_nodes.state(stack), written_by=("9.0.0",)))


@pytest.mark.usefixtures("newer_cluster")
@pytest.mark.parametrize(
    "command",
    [
        "reboot lab-worker-01 --yes",
        "reset lab-worker-01 --yes",
        "wipe lab-worker-01 /dev/sdb --yes",
        "etcd rejoin lab-controlplane-01 --yes",
        "etcd defragment",
        "etcd disarm",
    ],
)
def test_no_node_of_a_newer_state_is_changed(command, run):
    code, _, err = run(*command.split(), "--stack", "lab")
    assert code == 1 and ADVICE in unwrapped(err)


@pytest.mark.usefixtures("newer_cluster")
def test_snapshot_gets_past_a_newer_state_and_project(run, checkout, monkeypatch):
    def stop(_):
        raise CliError("the cluster was loaded")

    (checkout / "talos-stacks.json").write_text(json.dumps({"version": "9.0.0"}))
    monkeypatch.setattr("talos_stacks.engine.cluster.context.ClusterContext.require_identities", lambda _: None)
    monkeypatch.setattr(snapshot, "snapshot_target", stop)
    _, _, err = run("etcd", "snapshot", "--stack", "lab")
    assert "warning: talos-stacks.json was written by" in err and "error: the cluster was loaded" in err


@pytest.mark.parametrize("command", ["check", "preview", "up --yes --stack lab", "update --yes", "etcd disarm"])
def test_command_rejects_the_project_of_a_newer_release(command, run, checkout):
    text = json.dumps({"version": "9.0.0"})
    (checkout / "talos-stacks.json").write_text(text)
    code, _, err = run(*command.split())
    assert code == 1 and f"talos-stacks.json was written by talos-stacks {ADVICE}" in unwrapped(err)
    assert (checkout / "talos-stacks.json").read_text() == text


@pytest.mark.parametrize(
    ("stored", "is_newer"),
    [("0.9.1", True), ("0.10.0", True), ("1.0", True), ("0.9.0", False), ("0.8.9", False), ("", False), ("x", False)],
)
def test_releases_are_compared_by_their_numbers(stored, is_newer, monkeypatch):
    monkeypatch.setattr(release, "installed_release", lambda: "0.9.0.dev1")
    assert bool(release.describe_newer_state("lab", ["0.8.0", stored])) is is_newer
