"""Changing the Talos version or schematic of a running cluster."""

import re
from dataclasses import replace

import pytest
from talos_stacks.components.changes.talos_version import (
    check_config_at_boot,
    check_kubernetes_support,
    describe_unfinished_upgrades,
    describe_upgrades,
)

from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, upgrade_path_error
from talos_stacks.state.deployed import Ahead, InstalledTalos
from tests.components.changes.small_stacks import Small, assert_reports, waivers
from tests.components.changes.support import (
    Edit,
    change_of,
    combined,
    errors,
    errors_for,
    lab_plan,
    notes,
    notes_for,
    other_warnings,
    unchanged,
    versions,
    warnings_for,
)
from tests.versions import CONTRACT_1_13, DEFAULT, NEXT_TALOS_PATCH, PREVIOUS_CONTRACT, PREVIOUS_TALOS, TALOS

pytestmark = pytest.mark.slow

ALL_NODES = "lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and lab-worker-02"


def canary(talos: str) -> Edit:
    """Give the last worker its own Talos version."""

    def edit(cluster):
        cluster["images"]["canary"] = cluster["images"]["default"] | {"talos": talos}
        cluster["nodes"][-1]["image"] = "canary"

    return edit


def test_upgrade_has_one_note_with_nodes_and_steps():
    assert notes_for(versions(talos=NEXT_TALOS_PATCH)) == [
        f"plan: Talos {TALOS} to {NEXT_TALOS_PATCH} on {ALL_NODES}: each node is drained, upgraded and rebooted;"
        " one control plane at a time, then 1 worker at a time"
    ]


def test_older_patch_release_is_called_a_downgrade():
    (note,) = notes_for(unchanged, talos=NEXT_TALOS_PATCH)
    assert "each node is drained, downgraded and rebooted" in note


def test_canary_image_upgrades_only_its_nodes():
    start = DEFAULT | {"talos": PREVIOUS_TALOS, "contract": PREVIOUS_CONTRACT}
    change = change_of(canary(TALOS), start=start)
    assert (errors(change), other_warnings(change)) == ([], [])
    (note,) = notes(change)
    assert note.startswith(f"plan: Talos {PREVIOUS_TALOS} to {TALOS} on lab-worker-02: ")
    older = f"v1.{DEFAULT_TALOS.minor - 2}.4"
    assert errors_for(canary(TALOS), start=start, talos=older) == [
        f"images.canary.talos: {TALOS} cannot be installed on lab-worker-02; {upgrade_path_error(older, TALOS)}"
    ]


def test_note_omits_nodes_that_are_already_upgraded():
    change = change_of(versions(talos=NEXT_TALOS_PATCH))
    for name in ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03", "lab-worker-01"):
        change.state.releases[name] = InstalledTalos(NEXT_TALOS_PATCH, change.plan.schematics[name].id)
    (note,) = notes(change)
    assert note.startswith(f"plan: Talos {TALOS} to {NEXT_TALOS_PATCH} on lab-worker-02: ")


def test_version_drift_found_by_a_refresh_is_corrected():
    (note,) = notes_for(
        versions(talos=NEXT_TALOS_PATCH), deployed=lab_plan(versions(talos=NEXT_TALOS_PATCH)), talos=TALOS
    )
    assert note.startswith(f"plan: Talos {TALOS} to {NEXT_TALOS_PATCH} on lab-controlplane-01, ")


@pytest.mark.parametrize(("running", "desired"), [("v1.11.6", "v1.13.8"), ("v1.14.2", "v1.12.9")])
def test_unsupported_upgrade_path_is_rejected(running, desired):
    edit, reason = versions(talos=desired, kubernetes="v1.34.1", contract="v1.12"), upgrade_path_error(running, desired)
    assert running in reason and "minor version" in reason
    assert errors_for(edit, deployed=lab_plan(edit), talos=running) == [
        f"versions.talos: {desired} cannot be installed on {ALL_NODES}; {reason}"
    ]


def test_new_talos_must_support_the_running_kubernetes():
    deployed = lab_plan(versions(kubernetes="v1.31.2"), start=CONTRACT_1_13)
    assert errors_for(versions(talos="v1.14.1", kubernetes="v1.32.1"), deployed=deployed, start=CONTRACT_1_13) == [
        f"versions.talos: v1.14.1 does not support Kubernetes v1.31.2, which runs on {ALL_NODES} (supported: v1.32 to"
        " v1.37); change to a supported Kubernetes version first, in a separate update"
    ]


def test_nodes_with_an_unknown_version_get_a_warning():
    (warning,) = warnings_for(unchanged, talos=None)
    assert warning.startswith(f"versions.talos: {TALOS} is not known to run on lab-controlplane-01, ")
    assert "`up` upgrades each node that runs something else" in warning
    _, canary_warning = warnings_for(canary(NEXT_TALOS_PATCH), talos=None)
    assert canary_warning.startswith(f"images.canary.talos: {NEXT_TALOS_PATCH} is not known to run on lab-worker-02: ")


def test_long_node_list_is_shortened():
    def add_workers(cluster):
        last = cluster["nodes"][-1]
        cluster["nodes"] += [last | {"name": f"w-{n}", "address": f"127.0.10.{n}"} for n in range(30, 40)]

    (note,) = notes_for(combined(add_workers, versions(talos=NEXT_TALOS_PATCH)), deployed=lab_plan(add_workers))
    assert "lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and 11 more" in note


def test_changed_extensions_count_as_an_upgrade():
    (note,) = notes_for(lambda cluster: cluster["images"]["default"]["extensions"].pop())
    pattern = (
        rf"plan: Talos {re.escape(TALOS)} with other extensions or kernel arguments \(\w{{8}} to \w{{8}}\) on lab-"
    )
    assert re.match(pattern, note)


def test_downgrade_from_a_prerelease_gets_the_checks_of_its_release():
    prerelease, release = (errors_for(unchanged, start=CONTRACT_1_13, talos=it) for it in ("v1.14.0-rc.1", "v1.14.0"))
    assert prerelease == release != []


def test_two_control_planes_are_upgraded_only_if_quorum_loss_is_accepted():
    def two(cluster):
        del cluster["nodes"][2]

    def accept(cluster):
        cluster.setdefault("rollout", {})["acceptQuorumLoss"] = True

    def errors_after(*edits):
        return errors(change_of(combined(*edits), deployed=deployed))

    deployed = lab_plan(two)
    upgrade = versions(talos=NEXT_TALOS_PATCH)
    (error,) = errors_after(two, upgrade)
    assert error.startswith(f"versions.talos: {NEXT_TALOS_PATCH} cannot be installed on lab-controlplane-01 and ")
    assert "set rollout.acceptQuorumLoss: true" in error
    assert errors_after(two, upgrade, accept) == []
    assert errors_after(two, canary(NEXT_TALOS_PATCH)) == []
    assert errors_after(upgrade) == []


def test_upgrade_is_accepted_if_the_state_lacks_a_version_or_a_config(between):
    change = between(Small(), Small(keys={"versions.talos": NEXT_TALOS_PATCH}))
    change.state.releases["cp1"] = InstalledTalos("custom", "")
    change.state.nodes["w1"] = replace(change.state.nodes["w1"], text="")
    assert_reports([*check_config_at_boot(change), *check_kubernetes_support(change)])
    assert_reports(describe_upgrades(change), "on cp1: each node is drained, upgraded", "on w1: each node")


def test_unfinished_upgrade_is_not_described_for_a_node_whose_installer_is_pinned(between):
    patches = {"worker/70-own.yaml": "machine: {install: {image: 'registry.example.net/talos:v1.13.9'}}"}
    stack = Small(keys={"versions": CONTRACT_1_13, **waivers("installer", node="w1")}, patches=patches)
    change = between(stack, stack, ahead=Ahead(releases={"cp1", "w1"}))
    assert_reports(describe_unfinished_upgrades(change), "did not finish on cp1: each node runs Talos")
