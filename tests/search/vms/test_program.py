"""Whatever has happened to a VM in Proxmox VE, no edit of its node makes the program harm a VM or a disk."""

import pytest
import yaml

from talos_stacks.simulator.fake_providers.proxmoxve.site import DESCRIPTION
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.search.seeds import drawn, scaled
from tests.search.vms.clusters import PAIR, SITE
from tests.search.vms.conditions import CONDITIONS
from tests.search.vms.edits import EDITS
from tests.search.vms.program import program_combinations

pytestmark = pytest.mark.slow

COMBINATIONS = list(program_combinations())
EVERY_SUBMISSION = (
    *("add-volume+ordinary+csi_disk+dropped_volume", "migrate-and-move+ordinary", "cache+pending_entry+csi_disk"),
    *("migrate+ha", "resize+ha_error", "move+snapshot+csi_disk", "grow+running_task", "drop-volume+backup"),
    *("move-and-cache+failing_copy+csi_disk", "retire+protected", "resize+stopped", "unchanged+deleted"),
    *("retire+reused_id", "new-id+swapped_ids", "resize+migrated_by_hand", "grow+detached_by_hand"),
    *("grow+moved_by_hand", "new-id+host_down", "migrate+spare_host_down"),
)


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    (folder / "site.yaml").write_text(yaml.safe_dump(SITE))
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(DESCRIPTION, str(folder / "site.yaml"))
        stack = Deployment(Site("proxmox", folder), PAIR.name)
        stack.up(PAIR.topology())
        yield stack


def selected():
    yield from (it for it in COMBINATIONS if str(it) in EVERY_SUBMISSION)
    others = [it for it in COMBINATIONS if str(it) not in EVERY_SUBMISSION]
    yield from (pytest.param(it, marks=pytest.mark.search) for it in drawn(others, scaled(140)))


@pytest.mark.parametrize("combination", list(selected()), ids=str)
def test_edit_harms_no_vm_and_no_disk(deployed, combination, tmp_path):
    if faults := dict.fromkeys(combination.find_faults(deployed.copy(tmp_path))):
        pytest.fail("\n".join(faults), pytrace=False)


def test_every_submission_has_each_edit_and_each_condition():
    sample = [it for it in COMBINATIONS if str(it) in EVERY_SUBMISSION]
    assert len(sample) == len(EVERY_SUBMISSION)
    assert {it.edit.name for it in sample} == {edit.name for edit in EDITS}
    assert {it.condition for it in sample} == set(CONDITIONS)
