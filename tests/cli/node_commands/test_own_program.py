"""The commands on a stack whose program holds the topology, or has no Cluster."""

import json
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest

from talos_stacks.core import tokens
from talos_stacks.engine import backend, stack_file
from talos_stacks.engine.status import collect
from talos_stacks.engine.workspace.editing import set_cluster_value
from talos_stacks.lifecycle.inspection.effects import Inspection
from talos_stacks.lifecycle.rollout.changes import NodeState, compare_cluster
from talos_stacks.state.differences import Differences
from talos_stacks.state.own_program import PATCHES, TOPOLOGY
from talos_stacks.state.report import ProgramReport
from talos_stacks.state.update_records import BEGUN, begun_output
from talos_stacks.topology import load
from tests.checkout import ROOT
from tests.cli.destroy.support import CLUSTER, write_stack
from tests.cli.memory_pulumi import MISSING
from tests.cli.states import secret
from tests.cli.updates import fake_updates, step
from tests.state.entries import resource
from tests.versions import NEXT_TALOS_PATCH

SERVER = "hcloud:index/server:Server"
FILES = {
    "none": lambda _: Path("Pulumi.lab.yaml").write_text("encryptionsalt: v1:x\n"),
    "partial": lambda cluster: write_stack({"name": cluster["name"]}),
    "outdated": lambda cluster: write_stack(cluster | {"nodes": cluster["nodes"][:1]}),
}


@pytest.fixture(autouse=True)
def program(settings, monkeypatch):
    Path("__main__.py").write_text("import my_cluster\n")
    # The cluster in memory has no manifests.
    monkeypatch.setattr(collect, "inspect_node", AsyncMock(return_value=Inspection({}, {})))
    monkeypatch.setattr(collect, "describe_takeovers", AsyncMock(return_value=[]))
    return fake_updates(monkeypatch)


@pytest.fixture
def store(pulumi_cli, settings):
    """Return a function that moves the topology from the file into the state."""

    def store(cluster=settings, file="none", **outputs):
        outputs[TOPOLOGY] = secret(json.dumps(cluster))
        pulumi_cli.resources += [CLUSTER, resource(tokens.MACHINE_SECRETS, "machine-secrets", outputs=outputs)]
        FILES[file](settings)

    return store


@pytest.fixture
def exports(monkeypatch):
    """The runs of `pulumi stack export`."""
    seen, run = [], backend._run
    monkeypatch.setattr(backend, "_run", lambda *given: ("export" in given and seen.append(given)) or run(*given))
    return seen


def upgraded(cluster):
    return cluster | {"versions": cluster["versions"] | {"talos": NEXT_TALOS_PATCH}}


def own_machine(pulumi_cli, node, **options):
    """Give a node a machine of another provider and name, and return the step that replaces both."""
    replacement = step("replace", SERVER, f"server-{node}", "4711")
    replacement["oldState"].update(options)
    (member,) = (it for it in pulumi_cli.resources if it["urn"].endswith(f"Membership::{node}"))
    member["inputs"]["machineUrn"], member["replaceWith"] = replacement["urn"], [replacement["urn"]]
    pulumi_cli.resources.append(replacement["oldState"])
    return [replacement, step("replace", tokens.MEMBERSHIP, node, **member["inputs"])]


@pytest.mark.parametrize("file", FILES)
@pytest.mark.parametrize("command", ["reboot w1 --yes", "reset w1 --yes", "reset w1 --yes --talosconfig talosconfig"])
def test_command_finds_a_node_in_the_stored_topology(run, memory, store, file, command):
    store(file=file)
    code, _, err = run(*command.split())
    assert code == 0, err
    assert memory.requests(command.split()[0].title())


@pytest.mark.parametrize("is_standard", [True, False])
@pytest.mark.parametrize("command", ["status", "etcd status", "access --role os:reader --node w1 --out - --user me"])
def test_state_is_exported_once(run, store, exports, command, is_standard):
    if is_standard:
        Path("__main__.py").write_bytes((ROOT / "__main__.py").read_bytes())
    else:
        store()
    code, _, err = run(*command.split())
    assert code in (0, 2), err
    assert len(exports) == 1


def test_overview_does_not_take_the_stack_for_a_foundation(run, store, settings):
    store()
    (row,) = json.loads(run("status", "--all", "--output", "json")[1])["stacks"]
    assert (row["nodes"], row["pending"]) == (len(settings["nodes"]), None)


def test_status_promises_nothing_from_a_stored_topology_or_from_patches(run, store, settings):
    store(upgraded(settings), **{BEGUN: begun_output("last", ())})
    code, out, _ = run("status", "--output", "json")
    status = json.loads(out)
    assert (code, status["todo"]) == (2, []) and "update its machine config" not in out
    assert f"the topology of the last update still needs this: w1: install {NEXT_TALOS_PATCH}" in status["findings"]
    assert "the last update has not finished" in out


def test_status_of_a_program_without_cluster_says_that_up_does_not_upgrade(run, settings):
    write_stack(upgraded(settings))
    code, out, _ = run("status")
    assert code == 2 and "would still" not in out
    assert f"has no Cluster, so `up` does not do this: w1: install {NEXT_TALOS_PATCH}" in " ".join(out.split())


@pytest.mark.parametrize("command", ["rotate-ca talos --yes", "replace w1 --yes"])
def test_program_without_cluster_neither_rotates_nor_replaces(run, pulumi_cli, program, command):
    pulumi_cli.resources = [it for it in pulumi_cli.resources if it["type"] != tokens.MEMBERSHIP]
    code, _, err = run(*command.split())
    assert (code, program.options) == (1, []) and "has no Cluster" in err


def test_plan_of_a_program_without_cluster_has_only_its_steps(run, pulumi_cli, settings):
    write_stack(upgraded(settings))
    steps = [step("update", tokens.CONFIGURATION_APPLY, "w1"), step("delete", tokens.CONFIGURATION_APPLY, "cp3")]
    pulumi_cli.preview = {"steps": steps}
    code, out, _ = run("preview")
    assert code == 2 and "without a drain" in out and "w1" in out and "cp3" in out
    assert not any(claim in out for claim in ("one at a time", "Drained", "Nodes that leave", NEXT_TALOS_PATCH))


@pytest.mark.parametrize("file", ["none", "partial"])
def test_first_update_needs_no_topology(run, pulumi_cli, settings, program, file):
    FILES[file](settings)
    pulumi_cli.resources = []
    creations = [step("create", tokens.CLUSTER, "main"), step("create", tokens.CONFIGURATION_APPLY, "w1")]
    pulumi_cli.preview = {"steps": creations}
    code, out, err = run("up", "--yes")
    assert (code, len(program.options)) == (0, 1), err
    assert "Nodes that join" in out and "talos-stacks kubeconfig" in out


@pytest.mark.parametrize("state", [{"resources": []}, MISSING])
@pytest.mark.parametrize("file", ["none", "partial"])
def test_command_before_the_first_update_asks_for_one(run, pulumi_cli, settings, file, state):
    FILES[file](settings)
    pulumi_cli.state = state
    code, _, err = run("etcd", "status")
    assert code == 1 and "talos-stacks up" in err


@pytest.mark.parametrize("file", FILES)
@pytest.mark.parametrize("is_reported", [True, False])
def test_plan_does_not_come_from_the_stored_topology(run, pulumi_cli, store, settings, file, is_reported):
    store(upgraded(settings), file)  # The program has reverted that upgrade.
    pulumi_cli.preview = {"steps": [step("update", tokens.CONFIGURATION_APPLY, "w1")]}
    if is_reported:
        nodes = {node["name"]: NodeState() for node in settings["nodes"]}
        differences = Differences(compare_cluster(nodes, nodes, load(settings)), has_configs=False)
        pulumi_cli.report = ProgramReport(differences=differences)
    code, out, err = run("up", "--yes")
    assert code == 0, err
    assert "is known only in the update" in out and "; w1)" in out and NEXT_TALOS_PATCH not in out


def test_patch_for_the_next_topology_does_not_block_its_update(run, memory, pulumi_cli, store, settings):
    store()
    Path("patches/all").mkdir(parents=True)
    Path("patches/all/70-site.yaml.j2").write_text("machine: {env: {SITE: {{ cluster.data.site }} }}\n")
    memory["w1"].config = memory["w1"].active_config + "\n# edited\n"
    nodes = {node["name"]: NodeState() for node in settings["nodes"]}
    pulumi_cli.report = ProgramReport(differences=Differences(compare_cluster(nodes, nodes, load(settings))))
    pulumi_cli.preview = {"steps": [step("update", tokens.CONFIGURATION_APPLY, "w1")]}
    code, out, err = run("up", "--yes")
    assert code == 0 and "edits on the nodes cannot be listed" in out, out + err


def test_rotation_says_what_to_set_in_the_program(run, pulumi_cli, store):
    store(file="outdated")
    code, _, err = run("rotate-ca", "talos", "--yes")
    assert (code, pulumi_cli.writes) == (1, []) and "set secrets.rotations.talos to 1 there" in err


@pytest.mark.parametrize("file", ["none", "partial"])
@pytest.mark.parametrize("command", ["raise-contract", "cost"])
def test_command_that_reads_only_the_file_points_to_the_program(run, store, command, file):
    store(file=file)
    Path("my_cluster.py").touch()
    code, out, err = run(*command.split())
    assert code and "if the program holds the topology" in " ".join((out + err).split())


@pytest.mark.parametrize("command", ["check", "render --stack lab --out out"])
def test_partial_cluster_in_the_file_points_to_the_program(run, store, command):
    store(file="partial")
    Path("my_cluster.py").touch()
    code, out, err = run(*command.split())
    assert code and "if the program holds the topology" in " ".join((out + err).split())


def test_diff_renders_the_stored_patches(run, store):
    store(**{PATCHES: secret(json.dumps({"node/w1/70-own.yaml": "machine: {sysctls: {vm.swappiness: '7'}}"}))})
    code, out, err = run("diff", "--node", "w1")
    assert code == 2 and "vm.swappiness" in out and "patches/node/w1/70-own.yaml" in out, out + err


def test_rotation_edits_the_file_if_the_program_passes_only_patches(monkeypatch):
    monkeypatch.setattr(backend, "set_value", set_value := Mock())
    stack = stack_file.read("lab", Path.cwd())
    set_cluster_value(stack.with_stored_cluster(stack.cluster, {"all/70-a.yaml": ""}), "secrets.rotations.talos", 1)
    assert set_value.call_args.args[1:] == ("cluster.secrets.rotations.talos", 1)


@pytest.mark.parametrize("is_retained", [False, True])
def test_replace_names_and_replaces_the_programs_machine(run, pulumi_cli, store, program, is_retained):
    store()
    steps = own_machine(pulumi_cli, "w1", retainOnDelete=is_retained)
    pulumi_cli.preview = {"steps": steps}
    code, out, err = run("replace", "w1", "--yes")
    assert code == 0, err
    assert program.options[0][-1].endswith("Server::server-w1") and "the machine is reset" in out
    assert ("the Server server-w1 with the ID 4711, is deleted" in " ".join(out.split())) != is_retained


def test_destroy_deletes_the_programs_machines_even_if_they_are_silent(run, memory, pulumi_cli, store, settings):
    store(settings | {"backup": False})
    for node in settings["nodes"]:
        own_machine(pulumi_cli, node["name"])
        memory[node["name"]].power_off()
    code, _, err = run("destroy", "--yes")
    assert (code, pulumi_cli.changes) == (0, ["destroy"]), err
    assert "these machines are deleted: Server server-cp1" in err


def test_destroy_resumes_after_the_stored_topology_is_gone(run, pulumi_cli, settings):
    FILES["partial"](settings)
    pulumi_cli.resources = [step("delete", SERVER, "server")["oldState"]]
    assert (run("destroy", "--yes")[0], pulumi_cli.changes) == (0, ["destroy"])


@pytest.mark.parametrize("is_standard", [True, False])
def test_invalid_topology_stops_a_destroy_while_there_are_nodes(run, memory, pulumi_cli, settings, is_standard):
    if is_standard:
        Path("__main__.py").write_bytes((ROOT / "__main__.py").read_bytes())
    write_stack(settings | {"versions": {"talos": "newest"}})
    code, _, err = run("destroy", "--yes")
    assert (code, pulumi_cli.changes, memory.changes) == (1, [], []) and "versions.talos" in err


def test_replacement_before_the_first_update_asks_for_one(run, pulumi_cli, program):
    pulumi_cli.resources = []
    code, _, err = run("replace", "w1", "--yes")
    assert (code, program.options) == (1, []) and "talos-stacks up" in err and "has no Cluster" not in err
