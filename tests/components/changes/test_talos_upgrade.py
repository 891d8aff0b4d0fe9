"""Changing the Talos version or schematic of a running cluster."""

import re

import pytest

from talos_stacks.deployed.state import InstalledTalos
from talos_stacks.releases.compatibility import upgrade_path_error
from tests.components.changes.support import (
    Edit,
    change_of,
    combined,
    errors_for,
    lab_plan,
    notes,
    notes_for,
    unchanged,
    versions,
    warnings_for,
)

ALL_NODES = "lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and lab-worker-02"


def canary(talos: str) -> Edit:
    """Give the last worker its own Talos version."""

    def edit(cluster):
        cluster["images"]["canary"] = cluster["images"]["default"] | {"talos": talos}
        cluster["nodes"][-1]["image"] = "canary"

    return edit


def test_upgrade_has_one_note_with_nodes_and_steps():
    assert notes_for(versions(talos="v1.13.10")) == [
        f"plan: Talos v1.13.9 to v1.13.10 on {ALL_NODES}: each node is drained, upgraded and rebooted; one control"
        " plane at a time, then 1 worker at a time"
    ]


def test_older_patch_release_is_called_a_downgrade():
    (note,) = notes_for(versions(talos="v1.13.7"))
    assert "each node is drained, downgraded and rebooted" in note


def test_canary_image_upgrades_only_its_nodes():
    (note,) = notes_for(canary("v1.14.0"))
    assert note.startswith("plan: Talos v1.13.9 to v1.14.0 on lab-worker-02: ")
    assert errors_for(canary("v1.14.0"), talos="v1.12.4") == [
        f"images.canary.talos: v1.14.0 cannot be installed on lab-worker-02; {upgrade_path_error('v1.12.4', 'v1.14.0')}"
    ]


def test_note_omits_nodes_that_are_already_upgraded():
    change = change_of(versions(talos="v1.13.10"))
    for name in ("lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03", "lab-worker-01"):
        change.state.releases[name] = InstalledTalos("v1.13.10", change.plan.schematics[name].id)
    (note,) = notes(change)
    assert note.startswith("plan: Talos v1.13.9 to v1.13.10 on lab-worker-02: ")


def test_version_drift_found_by_a_refresh_is_corrected():
    (note,) = notes_for(unchanged, talos="v1.13.7")
    assert note.startswith("plan: Talos v1.13.7 to v1.13.9 on lab-controlplane-01, ")


@pytest.mark.parametrize(("running", "desired"), [("v1.11.6", "v1.13.9"), ("v1.14.2", "v1.12.9")])
def test_unsupported_upgrade_path_is_rejected(running, desired):
    edit, reason = versions(talos=desired, kubernetes="v1.34.1", contract="v1.12"), upgrade_path_error(running, desired)
    assert running in reason and "minor version" in reason
    assert errors_for(edit, deployed=lab_plan(edit), talos=running, contract="v1.12") == [
        f"versions.talos: {desired} cannot be installed on {ALL_NODES}; {reason}"
    ]


def test_new_talos_must_support_the_running_kubernetes():
    deployed = lab_plan(versions(talos="v1.13.9", kubernetes="v1.31.2"))
    assert errors_for(versions(talos="v1.14.1", kubernetes="v1.32.1"), deployed=deployed) == [
        f"versions.talos: v1.14.1 does not support Kubernetes v1.31.2, which runs on {ALL_NODES} (supported: v1.32 to"
        " v1.37); change to a supported Kubernetes version first, in a separate update"
    ]


def test_nodes_with_an_unknown_version_get_a_warning():
    (warning,) = warnings_for(unchanged, talos=None)
    assert warning.startswith("versions.talos: v1.13.9 is not known to run on lab-controlplane-01, ")
    assert "`up` upgrades each node that runs something else" in warning
    _, canary_warning = warnings_for(canary("v1.13.10"), talos=None)
    assert canary_warning.startswith("images.canary.talos: v1.13.10 is not known to run on lab-worker-02: ")


def test_long_node_list_is_shortened():
    def add_workers(cluster):
        last = cluster["nodes"][-1]
        cluster["nodes"] += [last | {"name": f"w-{n}", "address": f"127.0.10.{n}"} for n in range(30, 40)]

    (note,) = notes_for(combined(add_workers, versions(talos="v1.13.10")), deployed=lab_plan(add_workers))
    assert "lab-controlplane-01, lab-controlplane-02, lab-controlplane-03, lab-worker-01 and 11 more" in note


def test_changed_extensions_count_as_an_upgrade():
    (note,) = notes_for(lambda cluster: cluster["images"]["default"]["extensions"].pop())
    assert re.match(r"plan: Talos v1\.13\.9 with other extensions or kernel arguments \(\w{8} to \w{8}\) on lab-", note)


def test_downgrade_from_a_prerelease_gets_the_checks_of_its_release():
    assert errors_for(unchanged, talos="v1.14.0-rc.1") == errors_for(unchanged, talos="v1.14.0") != []
