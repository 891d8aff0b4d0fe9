"""What happens around a command on Proxmox VE. A whole stack is slow, so each disturbance names its commands.

The conditions that need neither the health gates nor the command meet many more edits in tests/search/vms.
"""

from collections.abc import Callable

from tests.search.clusters import NETWORK
from tests.search.stacks import effects
from tests.search.stacks.commands import Command, add_patch
from tests.search.stacks.disturbances import Disturbance, undisturbed
from tests.search.stacks.vm_trial import VmTrial
from tests.search.vms import conditions, edits
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

Apply = Callable[[VmTrial, Command], None]
_SHORT_TIMEOUT = 20
"""Seconds, for an update that is expected to wait in vain. A silent node counts as dead after 15."""
_LONG_COPY = {"polls": 4}


def _host(trial: VmTrial) -> str:
    return trial.cluster.host(trial.cluster.target)


def _lose_host(trial: VmTrial, host: str) -> Callable[..., None]:
    """Return a function that takes a host down. It returns after the first attempt, and the next one must succeed."""
    rollout = trial.topology["rollout"]
    timeout, rollout["timeout"] = rollout["timeout"], _SHORT_TIMEOUT

    def bring_back() -> None:
        rollout["timeout"] = timeout
        trial.datacenter.bring_up(host)

    trial.afterwards, trial.must_succeed = bring_back, True
    return lambda *_: trial.datacenter.take_down(host)


def host_leaves_during_question(trial: VmTrial, _: Command) -> None:
    trial.before_answer = _lose_host(trial, _host(trial))


def host_leaves_during_drain(trial: VmTrial, _: Command) -> None:
    trial.stage = trial.after_event("node-cordoned", trial.cluster.target)
    trial.at_stage = _lose_host(trial, _host(trial))


def host_leaves_during_copy(trial: VmTrial, _: Command) -> None:
    """The VM is off, and its first disk is on its way to another datastore."""
    _copy_slowly(trial)
    trial.at_stage = _lose_host(trial, _host(trial))


def host_leaves_after_creation(trial: VmTrial, _: Command) -> None:
    """The old VM is deleted, and the new one has no config yet."""
    trial.stage = trial.after_event("registered", trial.cluster.target)
    trial.at_stage = _lose_host(trial, _host(trial))


def new_host_leaves_during_question(trial: VmTrial, _: Command) -> None:
    trial.before_answer = _lose_host(trial, edits.MIGRATE.keys["host"])


def host_returns_during_question(trial: VmTrial, command: Command) -> None:
    def bring_back() -> None:
        trial.datacenter.bring_up(_host(trial))
        trial.site.wait_for_node(trial.cluster.target)

    if not command.erases:  # The target is held, and a plan without another change has no question.
        add_patch(trial, trial.cluster.sibling)
    trial.datacenter.take_down(_host(trial))
    trial.before_answer = bring_back
    _run_again(trial)


def host_returns_during_removal(trial: VmTrial, _: Command) -> None:
    """The update waits for the silent node."""
    trial.stage = trial.after_output("waiting for the Talos API to respond")
    trial.at_stage = lambda _: trial.datacenter.bring_up(_host(trial))
    trial.must_succeed = True


def host_returns_after_rebuild(trial: VmTrial, _: Command) -> None:
    """The operator has not kept the stale VM from starting."""
    trial.afterwards = lambda: trial.datacenter.bring_up(_host(trial))
    trial.must_succeed = True


def _run_again(trial: VmTrial) -> None:
    trial.afterwards, trial.must_succeed = lambda: None, True


def _target_entry(trial: VmTrial) -> dict:
    return trial.node(trial.cluster.target)


def id_reused_during_question(trial: VmTrial, _: Command) -> None:
    trial.before_answer = lambda: conditions.reused_id(trial.datacenter)


def id_reused_and_entry_removed(trial: VmTrial, _: Command) -> None:
    conditions.reused_id(trial.datacenter)
    trial.topology["nodes"].remove(_target_entry(trial))


def id_reused_before_refresh(trial: VmTrial, _: Command) -> None:
    conditions.reused_id(trial.datacenter)
    trial.options.append("--refresh")


def swapped_ids_in_file(trial: VmTrial, _: Command) -> None:
    target, sibling = _target_entry(trial), trial.node(trial.cluster.sibling)
    for key in ("host", "vmId"):
        target[key], sibling[key] = sibling[key], target[key]


def volume_added_beside_csi_disk(trial: VmTrial, _: Command) -> None:
    """Only a tag records the new volume, and an administrator has detached the other one."""
    conditions.csi_disk(trial.datacenter)
    _update_first(trial, edits.ADD_VOLUME)
    conditions.detached_by_hand(trial.datacenter)
    trial.must_succeed = True


def _update_first(trial: VmTrial, edit: edits.Edit) -> None:
    edit.apply(trial.cluster, trial.topology)
    update = trial.run(["up", "--stack", trial.stack])
    assert update.code == 0, update.output


def _revert_afterwards(trial: VmTrial) -> None:
    def revert() -> None:
        trial.topology = trial.site.topology(trial.cluster)

    trial.afterwards, trial.must_succeed = revert, True


def reverted(trial: VmTrial, _: Command) -> None:
    _revert_afterwards(trial)


def detached_by_hand_before_refresh(trial: VmTrial, _: Command) -> None:
    conditions.detached_by_hand(trial.datacenter)
    trial.options.append("--refresh")


def ha_and_pending_entry(trial: VmTrial, _: Command) -> None:
    conditions.csi_disk(trial.datacenter)
    conditions.ha(trial.datacenter)
    conditions.pending_entry(trial.datacenter)
    trial.must_succeed = True


def snapshot_during_question(trial: VmTrial, _: Command) -> None:
    conditions.csi_disk(trial.datacenter)
    trial.before_answer = lambda: conditions.snapshot(trial.datacenter)
    _revert_afterwards(trial)


def task_begins_during_drain(trial: VmTrial, _: Command) -> None:
    trial.stage = trial.after_event("node-cordoned", trial.cluster.target)
    trial.at_stage = lambda _: conditions.running_task(trial.datacenter)
    trial.afterwards, trial.must_succeed = lambda: conditions.clear(trial.datacenter), True


def failing_copy_then_revert(trial: VmTrial, _: Command) -> None:
    conditions.csi_disk(trial.datacenter)
    conditions.failing_copy(trial.datacenter)
    _revert_afterwards(trial)


def silent_talos_api(trial: VmTrial, _: Command) -> None:
    """The VM runs, but only a restart makes its Talos API answer again."""
    lab, target = trial.site.lab, trial.cluster.target
    conditions.csi_disk(trial.datacenter)
    lab.fault(target, "refuse")
    trial.stage = trial.after_event("power-off", target)
    trial.at_stage = lambda _: lab.clear(target, "refuse")
    trial.must_succeed = True


def _copy_slowly(trial: VmTrial) -> None:
    """Make the product move the disks itself, and the first copy a stage."""
    conditions.csi_disk(trial.datacenter)
    with trial.datacenter.vm(conditions.TARGET) as vm:
        vm["nextMove"] = _LONG_COPY
    trial.stage = lambda: "task" in trial.datacenter.store.read()["vms"][str(conditions.TARGET)]


def interrupted_during_drain(trial: VmTrial, _: Command) -> None:
    trial.stage, trial.at_stage = trial.after_event("node-cordoned", trial.cluster.target), trial.interrupt
    trial.must_succeed = True


def interrupted_after_creation(trial: VmTrial, _: Command) -> None:
    trial.stage, trial.at_stage = trial.after_event("registered", trial.cluster.target), trial.interrupt
    trial.must_succeed = True


def abandoned_during_copy_then_revert(trial: VmTrial, _: Command) -> None:
    """The operator presses Ctrl-C twice, and reverts the commit once the copy has ended."""

    def revert() -> None:
        with trial.datacenter.vm(conditions.TARGET) as vm:
            vm.get("task", {})["polls"] = 0
        trial.topology = trial.site.topology(trial.cluster)

    _copy_slowly(trial)
    trial.at_stage, trial.afterwards, trial.must_succeed = trial.abandon, revert, True


def interrupted_during_migration_then_revert(trial: VmTrial, _: Command) -> None:
    trial.stage = lambda: trial.datacenter.store.read()["vms"][str(conditions.TARGET)]["node"] != _host(trial)
    trial.at_stage = trial.interrupt
    _revert_afterwards(trial)


def _resize_all(trial: VmTrial) -> None:
    for node in trial.topology["nodes"]:
        node.update(edits.RESIZE.keys)


def pending_resize_datastore_and_migration(trial: VmTrial, _: Command) -> None:
    _resize_all(trial)
    trial.topology["platform"].update(edits.MOVE.keys)
    trial.node(trial.cluster.sibling).update(edits.MIGRATE.keys)
    trial.must_succeed = True


def pending_patch_and_new_node(trial: VmTrial, _: Command) -> None:
    add_patch(trial, trial.cluster.sibling)
    trial.expect(lambda: trial.cluster.sibling in trial.machines_with("configuration"), "the patch is applied")
    entry = trial.cluster.entry(trial.cluster.target)
    trial.topology["nodes"].append(entry | {"name": "w-2", "address": f"{NETWORK}.122", "host": "pve3", "vmId": 122})
    trial.expect(lambda: "w-2" in trial.machines_with("kubelet-joined"), "the new node joins")


def pending_talos_upgrade(trial: VmTrial, _: Command) -> None:
    def is_upgraded() -> bool:
        return all(machine["talos"] == NEXT_TALOS_PATCH for machine in trial.site.lab.machines().values())

    trial.topology["versions"]["talos"] = NEXT_TALOS_PATCH
    trial.expect(is_upgraded, "every node runs the new Talos")


def pending_kubernetes_upgrade(trial: VmTrial, _: Command) -> None:
    trial.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
    trial.expect(lambda: effects.are_all_reconfigured(trial), "every node gets the new Kubernetes")


def pending_resize_and_kubernetes_upgrade(trial: VmTrial, command: Command) -> None:
    _resize_all(trial)
    pending_kubernetes_upgrade(trial, command)


def unfinished_resize(trial: VmTrial, command: Command) -> None:
    """The host has died while its VM was being changed."""
    host_leaves_during_drain(trial, command)
    trial.afterwards = None
    edits.RESIZE.apply(trial.cluster, trial.topology)
    failure = trial.run(["up", "--stack", trial.stack])
    assert failure.code == 1, failure.output
    trial.topology["rollout"] = trial.site.topology(trial.cluster)["rollout"]


def _meets(apply: Apply, *commands: str) -> Disturbance:
    return Disturbance(apply, lambda _: False, commands)


VM_DISTURBANCES = (
    _meets(undisturbed, "recover"),
    _meets(host_leaves_during_question, "resize"),
    _meets(host_leaves_during_drain, "resize", "retire"),
    _meets(host_leaves_during_copy, "move"),
    _meets(host_leaves_after_creation, "new-id"),
    _meets(new_host_leaves_during_question, "migrate"),
    _meets(host_returns_during_question, "resize", "rebuild"),
    _meets(host_returns_during_removal, "rebuild"),
    _meets(host_returns_after_rebuild, "rebuild"),
    _meets(id_reused_during_question, "retire", "destroy"),
    _meets(id_reused_and_entry_removed, "destroy"),
    _meets(id_reused_before_refresh, "retire", "unchanged"),
    _meets(swapped_ids_in_file, "recover"),
    _meets(volume_added_beside_csi_disk, "retire"),
    _meets(reverted, "drop-volume"),
    _meets(detached_by_hand_before_refresh, "unchanged"),
    _meets(ha_and_pending_entry, "move-and-cache"),
    _meets(snapshot_during_question, "move"),
    _meets(task_begins_during_drain, "resize"),
    _meets(failing_copy_then_revert, "move"),
    _meets(silent_talos_api, "move-and-cache"),
    _meets(interrupted_during_drain, "resize"),
    _meets(interrupted_after_creation, "replace"),
    _meets(abandoned_during_copy_then_revert, "move"),
    _meets(interrupted_during_migration_then_revert, "migrate"),
    _meets(pending_patch_and_new_node, "rebuild"),
    _meets(pending_resize_datastore_and_migration, "rebuild"),
    _meets(pending_talos_upgrade, "rebuild"),
    _meets(pending_kubernetes_upgrade, "rebuild"),
    _meets(unfinished_resize, "rebuild"),
    _meets(pending_resize_and_kubernetes_upgrade, "rebuild-member"),
)
