"""Which steps of a preview erase data, and what the user is shown of each."""

from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.core import tokens
from talos_stacks.core.errors import PulumiError
from talos_stacks.engine.erasures import find_erasures
from talos_stacks.engine.preview import run_preview
from talos_stacks.engine.saved_plans import require_saved, save_erasures
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.state import StateIndex
from talos_stacks.state.erasures import erasure_key
from talos_stacks.state.machine_changes import Disk, MachineChange, ReportedVm
from talos_stacks.state.proxmox import HostOutage
from talos_stacks.state.report import ProgramReport
from tests.cli.memory_pulumi import memory_pulumi
from tests.cli.updates import step
from tests.state.entries import resource

ADDRESS = "192.0.2.1"
VOLUME = "scaleway:block/volume:Volume"


@pytest.fixture
def erased(tmp_path, monkeypatch):
    pulumi = memory_pulumi(tmp_path, monkeypatch)

    def preview(*steps, state=(), **report):
        pulumi.preview = {"steps": steps}
        parsed = run_preview(PulumiStack(Path("pulumi"), "lab", tmp_path), [], {}).steps
        return find_erasures(parsed, StateIndex(state), ProgramReport(**report))

    return preview


def member(op, name="w-1", **values):
    return step(op, tokens.MEMBERSHIP, name, address=ADDRESS, **values)


@pytest.mark.parametrize("op", ["delete", "replace", "delete-replaced", "create-replacement", "read-replacement"])
def test_each_deleting_step_has_the_key_that_its_guard_checks(erased, op):
    erasures = erased(member(op), step(op, VOLUME, "data", "v1", "w-1"))
    keys = {erasure_key(tokens.MEMBERSHIP, "w-1", ADDRESS), erasure_key(VOLUME, "data", "v1")}
    assert {erasure.key for erasure in erasures} == keys and "None" not in str(erasures)


@pytest.mark.parametrize("op", ["create", "update"])
def test_other_steps_erase_nothing(erased, op):
    assert erased(member(op), step(op, VOLUME, "data", "v1", "w-1")) == []


@pytest.mark.parametrize(
    ("old", "new", "count"), [("delete", "create", 0), ("replace", "create", 1), ("delete", "update", 1)]
)
def test_only_a_node_that_joins_at_the_address_of_a_deleted_one_is_a_rename(erased, old, new, count):
    other = member(new, "w-2") | {"newState": {"inputs": {"address": ADDRESS}}}
    assert len(erased(member(old), other)) == count


def test_machine_without_a_config_is_spared_only_during_an_import(erased):
    state = [member("same")["oldState"], resource(tokens.SECRETS, "secrets", importID="secrets.yaml")]
    assert erased(member("delete"), state=state) == []
    assert len(erased(member("delete"), state=[*state, resource(tokens.KUBECONFIG, "kubeconfig")])) == 1


def test_reset_that_may_not_happen_is_told_apart_from_a_certain_one(erased):
    certain = erased(member("delete"))
    unconfigured = erased(member("delete", stage="maintenance"))
    offline = erased(member("delete"), outage=HostOutage(given_up={"w-1": "pve2"}))
    assert len({*certain, *unconfigured, *offline}) == 3


def test_vm_that_is_given_up_is_told_apart_from_a_deleted_one(erased):
    deletion = step("delete", tokens.PROXMOX_VM, "w-1", "121", "w-1")
    assert erased(deletion) != erased(deletion, outage=HostOutage(given_up={"w-1": "pve2"}))


@pytest.mark.parametrize(("op", "count"), [("create", 1), ("update", 1), ("delete", 0)])
def test_kubeadm_machine_is_listed_until_it_has_left(erased, op, count):
    erasures = erased(step(op, tokens.DEPARTURE, "old", address=ADDRESS))
    assert [erasure.key for erasure in erasures] == [erasure_key(tokens.DEPARTURE, "old", ADDRESS)] * count


@pytest.mark.parametrize("output", ["size", "sizeInGb"])
def test_volume_is_listed_with_its_size(erased, output):
    (erasure,) = erased(step("delete", VOLUME, "data", "v1", "w-1", **{output: 50}))
    assert "50 GB" in erasure.description


@pytest.mark.parametrize(("vm_id", "slot"), [(121, "scsi7"), (122, "scsi0"), (None, "scsi0")])
def test_disks_come_from_the_state_unless_the_program_has_read_this_vm(erased, vm_id, slot):
    deletion = step("delete", tokens.PROXMOX_VM, "w-1", "121", "w-1", disks=[{"interface": "scsi0"}])
    observed = ReportedVm(vm_id, "pve", disks=[Disk("data", "scsi7", 500)]) if vm_id else None
    (erasure,) = erased(deletion, machines={"w-1": MachineChange(observed)})
    assert slot in erasure.description


@pytest.mark.parametrize(
    ("types", "is_listed"),
    [
        ([tokens.FOUNDATION, tokens.SCALEWAY_BUCKET], True),
        ([tokens.FOUNDATION, tokens.SCALEWAY_SECRET], True),
        ([tokens.FOUNDATION, tokens.DATABASE, tokens.SCALEWAY_DATABASE], True),
        ([tokens.FOUNDATION, tokens.DATABASE, tokens.SCALEWAY_SECRET], False),
        ([tokens.FOUNDATION, tokens.CLUSTER, tokens.SCALEWAY_BUCKET], False),
        ([tokens.FOUNDATION, tokens.SCALEWAY_VPC], False),
        ([tokens.SCALEWAY_BUCKET], False),
    ],
)
def test_part_of_a_foundation_is_listed_if_no_update_can_restore_its_data(erased, types, is_listed):
    urn = f"urn:pulumi:lab::talos-stacks::{'$'.join(types)}::logical"
    for outputs, name in (({"name": "physical"}, "physical"), ({}, "logical")):
        erasures = erased({"op": "delete", "urn": urn, "oldState": {"id": "1", "outputs": outputs}})
        assert [name in erasure.description for erasure in erasures] == [True] * is_listed


def test_interrupted_replacement_lists_only_the_vm_that_is_left(erased):
    gone, old, kept = (step("replace", tokens.OPENSTACK_SERVER, name, f"id-{name}", "w-1") for name in "abc")
    state = [gone["oldState"] | {"pendingReplacement": True}, old["oldState"] | {"delete": True}, kept["oldState"]]
    (erasure,) = erased(gone, state=[*state, member("same")["oldState"]])
    assert all(fact in erasure.description for fact in ("id-b", ADDRESS, "system disk"))


def test_replacement_of_what_the_state_lacks_erases_nothing(erased):
    assert erased(step("create", VOLUME, "data", "", "w-1") | {"op": "create-replacement"}) == []


def test_missing_plan_and_plans_that_lack_an_erasure_are_each_rejected_for_their_own_reason(erased, tmp_path):
    def rejection():
        with pytest.raises(PulumiError, match=ADDRESS) as error:
            require_saved(file, erasures)
        return str(error.value)

    file = tmp_path / "plan.json"
    erasures = erased(member("delete"))
    missing = rejection()
    file.write_text("{}")
    without_list = rejection()
    save_erasures(file, [replace(erasures[0], description="fewer disks")])
    assert len({missing, without_list, rejection()}) == 3
    file.write_text("{}")
    save_erasures(file, erasures)
    require_saved(file, erasures)
