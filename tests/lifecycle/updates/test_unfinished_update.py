"""What an update stores before it begins, and what the next one makes of the nodes' answers."""

import asyncio
import json
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest

from talos_stacks.clients.kubernetes import KubernetesError, nodes
from talos_stacks.clients.talos import Client, Code, TalosError
from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.lifecycle.address_move.locate import Location
from talos_stacks.lifecycle.address_move.spec import pending_moves
from talos_stacks.lifecycle.health.unmet import Unknown
from talos_stacks.lifecycle.node import kubernetes_node
from talos_stacks.lifecycle.node.annotations import ANNOTATION, CORDON, Marker, Phase
from talos_stacks.lifecycle.node.config_trial import MARK, mark_as_tried
from talos_stacks.lifecycle.node.open_records import nodes_by_address
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.updates import catch_up as module
from talos_stacks.lifecycle.updates.drift import found_work, with_config, with_found_work
from talos_stacks.lifecycle.updates.update_record import UpdateRecord
from talos_stacks.state import SIGNATURE_KEY, StateIndex
from talos_stacks.state.deployed import Ahead, InstalledTalos
from talos_stacks.state.report import ProgramReport, send
from talos_stacks.state.update_records import (
    BEGUN,
    FINISHED,
    TARGETS,
    BegunUpdate,
    Targets,
    begun_output,
    finished_output,
    needs_refresh,
)
from tests.advice.reading import named_in
from tests.components.changes.support import lab_plan
from tests.lifecycle.updates.unfinished import (
    APPLIED,
    CREDENTIALS,
    MOVED,
    NEW,
    OLD,
    OTHER,
    PLAN,
    STATE,
    TARGET,
    WORKER,
    with_setting,
)
from tests.reports import reported, request_report
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH, TALOS

CONFIG_ONLY = Targets([TARGET])
NEW_TALOS = Targets([APPLIED.replace(TALOS, NEXT_TALOS_PATCH)])
SILENCE = Unknown("no API server is ready", "")
CORDONED = {OLD: SimpleNamespace(name=WORKER, annotations={CORDON: "true"}, unschedulable=True)}
UNBOOTED = InstalledTalos(NEXT_TALOS_PATCH, "a" * 64)
INSTALLER = f"factory.talos.dev/metal-installer/{UNBOOTED.schematic}:{UNBOOTED.version}"
INSTALLED = {OLD: SimpleNamespace(annotations={ANNOTATION: Marker(Phase.INSTALLED, "boot", INSTALLER).text})}
BY_HAND = "baseRuntimeSpecOverrides: {a: b}"


def stored(begun, finished=None, members=(), *, is_decrypted=True):
    packed = BegunUpdate({WORKER: Targets([TARGET]), OTHER: Targets([APPLIED])}).packed
    secret = {SIGNATURE_KEY: "", **({"plaintext": json.dumps(packed)} if is_decrypted else {"ciphertext": "v1"})}
    resources = [
        (tokens.CLUSTER, "lab", {FINISHED: finished}),
        (tokens.MACHINE_SECRETS, "machine-secrets", {BEGUN: begun, TARGETS: secret}),
        *((tokens.MEMBERSHIP, name, {}) for name in members),
    ]
    return StateIndex(
        {"urn": f"urn::project::{tokens.CLUSTER}${kind}::{name}", "type": kind, "outputs": outputs}
        for kind, name, outputs in resources
    )


@pytest.mark.parametrize(
    ("state", "is_unfinished", "names"),
    [
        (stored(None), False, set()),
        (stored(begun_output("b", ()), finished_output("b", ())), False, set()),
        (stored(begun_output("b", ()), finished_output("b", [OTHER])), False, {OTHER}),
        (stored(begun_output("b", ()), finished_output("a", ())), True, {WORKER, OTHER}),
        (stored(begun_output("b", ()), is_decrypted=False), True, set()),
        (stored(begun_output("b", [OTHER]), finished_output("b", ()), [WORKER]), False, set()),
        (stored(begun_output("b", [OTHER]), finished_output("b", ()), [OTHER]), True, {WORKER, OTHER}),
    ],
    ids=["earlier release", "finished", "unchecked node", "failed", "no key", "removed", "removal failed"],
)
def test_update_is_finished_once_its_end_is_stored_and_its_nodes_have_left(state, is_unfinished, names):
    begun = BegunUpdate.of(state)
    assert (begun.is_unfinished, needs_refresh(state), set(begun.targets)) == (is_unfinished, is_unfinished, names)
    assert "machine:" not in repr(begun)


def test_repeated_target_is_stored_once_as_the_newest():
    targets = Targets().adding("a", NEW).adding("b", OLD).adding("c").adding("a", NEW)
    assert targets == Targets(["b", "c", "a"], [NEW, OLD])


def test_record_without_growing_volumes_keeps_the_form_of_earlier_releases():
    assert begun_output("b", [OTHER]) == {"id": "b", "leaving": [OTHER]}


def test_earlier_targets_stay_only_while_a_node_may_have_them():
    earlier = {name: Targets(["earlier"]) for name in STATE.nodes}
    ahead = Ahead(configs={WORKER}, unchecked={OTHER})
    state = replace(STATE, begun=BegunUpdate(earlier, is_unfinished=True), ahead=ahead)
    targets = UpdateRecord(state, PLAN.topology, {**STATE.configurations, WORKER: TARGET}).begin().targets
    assert targets == {WORKER: Targets(["earlier", TARGET], []), OTHER: Targets(["earlier"])}


@pytest.fixture
def catch_up(monkeypatch):
    """Catch up with a worker that has these configs, by address. ``kubernetes`` has each answer with the Nodes."""

    def run(answers, targets=CONFIG_ONLY, topology=PLAN.topology, version=TALOS, report=None, kubernetes=(CORDONED,)):
        async def query(_, machine):
            if machine.address not in answers:
                return TalosError(machine.name, Code.UNAVAILABLE, "no connection")
            active, persistent = answers[machine.address]
            return Location(machine, "boot", version, False, {"v1alpha1": active, "persistent": persistent})

        monkeypatch.setattr(module, "query_location", query)
        monkeypatch.setattr(module, "_LONGEST_WAIT", 0.01)
        monkeypatch.setattr(Client, "schematic", AsyncMock(return_value=STATE.releases[WORKER].schematic))
        monkeypatch.setattr(module, "nodes_by_address", AsyncMock(side_effect=kubernetes))
        state = replace(STATE, begun=BegunUpdate({WORKER: targets}, is_unfinished=True))
        return asyncio.run(module.catch_up(state, topology, CREDENTIALS, report))

    return run


def through_report(caught_up, tmp_path, monkeypatch):
    """Return the state that a command gets for the program's result."""
    state = replace(STATE, begun=caught_up.begun)
    request_report(tmp_path, monkeypatch)
    send(ProgramReport(found=found_work(state, caught_up)))
    assert "machine:" not in (tmp_path / "report").read_text()
    return with_found_work(state, reported().found)


UPGRADED = with_setting(TARGET, BY_HAND).replace(KUBERNETES, NEXT_KUBERNETES_PATCH)


@pytest.mark.parametrize(
    ("answers", "targets", "version"),
    [
        ({}, CONFIG_ONLY, TALOS),
        ({OLD: (TARGET, TARGET)}, CONFIG_ONLY, NEXT_TALOS_PATCH),
        ({OLD: (MARK + TARGET, MARK + TARGET)}, CONFIG_ONLY, TALOS),
        ({OLD: (APPLIED, TARGET)}, CONFIG_ONLY, TALOS),
        ({OLD: (UPGRADED, UPGRADED)}, CONFIG_ONLY, TALOS),
        ({NEW: (MOVED, MOVED)}, Targets([MOVED], [NEW]), TALOS),
    ],
    ids=["silent", "upgraded", "marked", "staged", "other images", "moved"],
)
def test_command_gets_what_the_program_has_found(catch_up, answers, targets, version, tmp_path, monkeypatch):
    caught_up = catch_up(answers, targets, version=version)
    assert caught_up.ahead != Ahead() and through_report(caught_up, tmp_path, monkeypatch) == caught_up


@pytest.mark.parametrize("base", [APPLIED, TARGET], ids=["only its images", "the whole target"])
def test_report_has_no_image_of_a_stored_config_because_it_may_be_a_secret(base, tmp_path, monkeypatch):
    target, running = (text.replace("siderolabs/kubelet", "canary/kubelet") for text in (TARGET, base))
    state = replace(STATE, begun=BegunUpdate({WORKER: Targets([target])}, is_unfinished=True))
    assert through_report(with_config(state, WORKER, running), tmp_path, monkeypatch).nodes[WORKER].text == running
    assert "canary" in running and "canary" not in (tmp_path / "report").read_text()


def test_config_that_is_not_stored_is_reported_as_the_closest_target(tmp_path, monkeypatch):
    state = replace(STATE, begun=BegunUpdate({WORKER: CONFIG_ONLY}, is_unfinished=True))
    caught_up = with_config(state, WORKER, with_setting(TARGET, "install: {wipe: true}"))
    assert through_report(caught_up, tmp_path, monkeypatch).nodes[WORKER].text == MARK + TARGET


@pytest.mark.parametrize(
    ("active", "persistent", "expected"),
    [
        (APPLIED, APPLIED, ""),
        (TARGET, TARGET, TARGET),
        (MARK + TARGET, MARK + TARGET, MARK + TARGET),
        (APPLIED, MARK + TARGET, MARK + APPLIED),
        (mark_as_tried(TARGET, 3600), APPLIED, ""),
        (*[with_setting(APPLIED, BY_HAND)] * 2, ""),
        (*[with_setting(TARGET, BY_HAND)] * 2, TARGET),
    ],
    ids=["not reached", "applied", "early", "staged", "on trial", "manual edit", "applied and then edited"],
)
def test_only_what_the_update_meant_to_change_is_its_own_work(catch_up, active, persistent, expected):
    state = catch_up({OLD: (active, persistent)})
    assert state.nodes[WORKER].text == (expected or APPLIED)
    assert state.ahead.nodes == ({WORKER} if expected else set())


def test_installed_version_replaces_the_stored_one(catch_up):
    state = catch_up({OLD: (APPLIED, APPLIED)}, version=NEXT_TALOS_PATCH)
    assert (state.releases[WORKER].version, state.ahead.releases) == (NEXT_TALOS_PATCH, {WORKER})


def test_update_asks_kubernetes_again_for_an_installation_that_has_not_booted(catch_up):
    state = catch_up({OLD: (APPLIED, APPLIED)}, NEW_TALOS, report=print, kubernetes=[SILENCE, INSTALLED])
    assert state.ahead == Ahead(releases={WORKER}, unbooted={WORKER: UNBOOTED})


@pytest.mark.parametrize(
    ("phase", "boot", "must_boot"),
    [(Phase.INSTALLING, "boot", True), (Phase.INSTALLED, "earlier boot", False), (Phase.UPGRADING, "boot", False)],
)
def test_command_learns_of_an_installation_until_it_has_booted(catch_up, phase, boot, must_boot, tmp_path, monkeypatch):
    node = SimpleNamespace(annotations={ANNOTATION: Marker(phase, boot, INSTALLER).text})
    state = through_report(catch_up({OLD: (APPLIED, APPLIED)}, kubernetes=[{OLD: node}]), tmp_path, monkeypatch)
    assert state.ahead == Ahead(releases={WORKER}, unbooted={WORKER: UNBOOTED} if must_boot else {})


@pytest.mark.parametrize("report", [None, print], ids=["preview", "update"])
@pytest.mark.parametrize(
    ("targets", "unchecked"), [(NEW_TALOS, {WORKER}), (CONFIG_ONLY, set())], ids=["Talos", "config"]
)
def test_only_a_begun_upgrade_stays_unchecked_without_kubernetes(catch_up, report, targets, unchecked):
    state = catch_up({OLD: (APPLIED, APPLIED)}, targets, report=report, kubernetes=[SILENCE, SILENCE])
    assert state.ahead == Ahead(unchecked=unchecked)


def test_update_fails_if_its_last_check_finds_the_installation(catch_up):
    state = catch_up({OLD: (APPLIED, APPLIED)}, NEW_TALOS, kubernetes=[SILENCE, INSTALLED])
    record = UpdateRecord(state, PLAN.topology, {WORKER: APPLIED})
    with pytest.raises(OperationError, match=f"{WORKER}: could not be checked when this update began.*run `up` again"):
        asyncio.run(record.finish(CREDENTIALS))
    assert record.begin().targets == {WORKER: NEW_TALOS}


def test_list_of_nodes_is_requested_again_after_a_transient_error(monkeypatch):
    node = SimpleNamespace(addresses=[OLD])
    monkeypatch.setattr(kubernetes_node, "ready_api", AsyncMock())
    monkeypatch.setattr(
        nodes, "nodes", AsyncMock(side_effect=[KubernetesError(OLD, 500, "etcdserver: leader changed"), [node]])
    )
    assert asyncio.run(nodes_by_address([NodeRef(WORKER, OLD)], CREDENTIALS)) == {OLD: node}


@pytest.mark.parametrize(
    ("answers", "address"),
    [
        ({NEW: (MOVED, MOVED)}, NEW),
        ({OLD: (APPLIED, MOVED)}, OLD),
        ({NEW: (mark_as_tried(MOVED, 3600), APPLIED)}, OLD),
        (dict.fromkeys((OLD, NEW), (mark_as_tried(MOVED, 3600), MOVED)), NEW),
        ({NEW: (STATE.nodes[OTHER].text,) * 2}, OLD),
    ],
    ids=["moved", "staged", "on trial", "VM with both addresses", "another node"],
)
def test_node_is_where_it_stays(catch_up, answers, address):
    assert catch_up(answers, Targets([MOVED], [NEW])).addresses[WORKER] == address


def test_move_that_the_files_still_ask_for_stays_pending(catch_up):
    topology = lab_plan(lambda cluster: cluster["nodes"][3].update(address=NEW)).topology
    state = catch_up({NEW: (MOVED, MOVED)}, Targets([MOVED], [NEW]), topology)
    assert [move.old_address for move in pending_moves(topology, state)] == [OLD]


def test_move_back_stays_pending_until_an_update_has_finished(catch_up):
    state = catch_up({OLD: (APPLIED, APPLIED)}, Targets([MOVED, APPLIED], [NEW, OLD]))
    assert [move.old_address for move in pending_moves(PLAN.topology, state)] == [NEW]


def test_node_between_two_addresses_is_an_obstacle_only_after_the_wait(catch_up):
    assert catch_up({}, Targets([MOVED], [NEW])).ahead == Ahead(unchecked={WORKER})
    obstacles = catch_up({}, Targets([MOVED], [NEW]), report=print).ahead.obstacles
    assert f"began to move it from {OLD} to {NEW}, and it responds at neither" in obstacles[WORKER]


@pytest.mark.parametrize("verb", ["leave it out with", "or set"])
def test_advice_lets_the_update_go_on_without_a_node_between_two_addresses(catch_up, verb):
    advice = catch_up({}, Targets([MOVED], [NEW]), report=print).ahead.obstacles[WORKER]
    assert "give up the node's local data" in advice
    edit = {"address": named_in(advice, r"`address: (\S+)`"), named_in(advice, rf"{verb} `(\w+): true`"): True}
    topology = lab_plan(lambda cluster: cluster["nodes"][3].update(edit)).topology
    state = catch_up({}, Targets([MOVED], [NEW]), topology, report=print)
    assert not state.ahead.obstacles and state.nodes == STATE.nodes


def test_half_moved_node_cannot_retire_and_keeps_its_targets(catch_up):
    topology = lab_plan(lambda cluster: cluster["nodes"][3].update(retire=True)).topology
    state = catch_up({NEW: (MOVED, MOVED)}, Targets([MOVED], [NEW]), topology)
    assert (
        f"cannot retire, because an update that did not finish has moved it to {NEW}" in state.ahead.obstacles[WORKER]
    )
    assert UpdateRecord(state, topology, {}).begin().targets == {WORKER: Targets([MOVED], [NEW], is_leaving=True)}


def test_manual_edit_does_not_make_the_rest_of_a_target_count_as_applied(catch_up):
    upgraded = TARGET.replace(f":{KUBERNETES}", f":{NEXT_KUBERNETES_PATCH}")
    running = with_setting(TARGET, BY_HAND)
    state = catch_up({OLD: (running, running)}, Targets([upgraded]))
    assert upgraded != TARGET == state.nodes[WORKER].text and not state.ahead.has_kubernetes
    state = catch_up({OLD: (running, running)}, Targets([with_setting(upgraded, "udev: {rules: [a]}")]))
    assert (state.nodes[WORKER].text, state.ahead.configs) == (MARK + APPLIED, {WORKER})
