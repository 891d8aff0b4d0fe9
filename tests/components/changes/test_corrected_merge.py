"""A deployed config gains the values that Talos's earlier merge lost."""

import json
import re
import shutil
from itertools import count

import pytest
import yaml
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.disks import check_restored_values

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields
from talos_stacks.machineconfig.impact import effects_of_texts
from talos_stacks.machineconfig.impact_table import Impact
from tests.components.changes.support import PLATFORM, deployed_resources, errors, read_state, warnings
from tests.machineconfig.stacks import BARE_METAL, PATCHES, raw, write

DISK = '{diskSelector: {match: disk.transport == "nvme"}, minSize: 11GiB, maxSize: 77GiB}'
LIMIT = "{maxSize: 50GiB}"


@pytest.fixture
def plan(tmp_path):
    """A function that plans a stack in which two patches set the provisioning of the worker's /var."""
    numbers = count()

    def make(talos, later=LIMIT, first=DISK):
        head = "apiVersion: v1alpha1\nkind: VolumeConfig\nname: EPHEMERAL\nprovisioning: "
        files = {"all/80-disk.yaml": head + first, "worker/81-size.yaml": head + later}
        root = write(shutil.copytree(PATCHES, tmp_path / str(next(numbers))), files)
        versions = {"talos": talos, "kubernetes": "v1.34.1", "contract": "v1.13"}
        return make_plan(raw(**BARE_METAL, versions=versions), patches=root)

    return make


def change(deployed, desired):
    return StackChange(read_state(deployed_resources(deployed)), desired, PLATFORM)


def worker(plan):
    return plan.final_config(plan.topology.node("w1"))


def test_upgrade_that_restores_the_selector_says_so_and_asks_for_no_wipe(plan):
    old, new = plan("v1.14.4"), plan("v1.14.5")
    upgrade = change(old, new)
    assert errors(upgrade) == []
    (warning,) = warnings(upgrade)
    assert warning.startswith("patches/all/80-disk.yaml:4") and "w1" in warning and "cp1" not in warning
    assert "gets provisioning.diskSelector.match and provisioning.minSize from the patches" in warning
    assert "nothing is erased or moved" in warning and "of patches/worker/81-size.yaml" in warning

    texts = worker(old).text, worker(new).text
    impacts = {effect.impact for effect in effects_of_texts(*texts, 14) if "EPHEMERAL" in effect.subject}
    assert impacts == {Impact.REINSTALL}
    assert "wipe" not in " ".join([warning, Impact.REINSTALL.value, *map(str, changed_bootstrap_fields(*texts))])


@pytest.mark.parametrize(
    ("before", "after", "later"), [("v1.14.4", "v1.14.5", LIMIT), ("v1.14.9", "v1.15.0", "{maxSize: 50%}")]
)
def test_advised_patch_keeps_the_deployed_volume_config(plan, before, after, later):
    old = plan(before, later)
    (finding,) = check_restored_values(change(old, plan(after, later)))
    advised = yaml.safe_load(re.search(r"also set `(.*?)`", finding.hint)[1])["provisioning"]
    kept = plan(after, json.dumps(yaml.safe_load(later) | advised))
    assert list(check_restored_values(change(old, kept))) == [] and kept.warnings == old.warnings
    assert worker(kept).documents["VolumeConfig/EPHEMERAL"] == worker(old).documents["VolumeConfig/EPHEMERAL"]


@pytest.mark.parametrize("edit", [{}, {"later": "{maxSize: 60GiB}"}, {"first": DISK.replace("11GiB", "12GiB")}])
def test_later_update_and_own_change_are_not_blamed_on_the_merge(plan, edit):
    assert list(check_restored_values(change(plan("v1.14.5"), plan("v1.14.5", **edit)))) == []
