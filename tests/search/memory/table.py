"""Every operation that changes a machine, etcd or Kubernetes, and the obstacles at which its guards refuse it."""

from functools import partial

from talos_stacks.core import tokens
from tests.components.rollout.memory_stack import NEEDS_REBOOT
from tests.search.memory.cluster import budget_forbids_eviction, has_last_replica, is_another_machine, peer_is_down
from tests.search.memory.judge import Operation
from tests.search.memory.operations import bad_changes, commands, kubeadm, resources, servers, updates


def _rows(title, prepare, *obstacles, covers="", **arguments):
    prepare = partial(prepare, **arguments)
    yield Operation(title, prepare, covers)
    for obstacle in obstacles:
        yield Operation(_name_with(title, obstacle), prepare, covers, obstacle)


def _row_with_advice(title, prepare, obstacle):
    return Operation(_name_with(title, obstacle), partial(commands.follow_advice, refused=prepare), obstacle=obstacle)


def _name_with(title, obstacle):
    return f"{title}, but {obstacle.__name__.replace('_', ' ')}"


def _rows_with_remedies():
    for title, bad in bad_changes.CHANGES.items():
        yield from _rows(f"{title}, then a revert", bad_changes.update, bad=bad, is_reverted=True)
        yield from _rows(f"{title}, then a correction", bad_changes.update, bad=bad, is_reverted=False)


BAD_CHANGES = tuple(_rows_with_remedies())
OPERATIONS = (
    *_rows("reboot workers", commands.reboot, budget_forbids_eviction, covers="reboot", names=("w1", "w2")),
    *_rows("reboot a control plane", commands.reboot, peer_is_down, covers="reboot", names=("cp1",)),
    *_rows("reset a worker", commands.reset, has_last_replica, is_another_machine, covers="reset", name="w1"),
    *_rows("reset a failing worker", commands.reset, name="w1", is_ready=False),
    *_rows("reset a control plane", commands.reset, peer_is_down, covers="reset", name="cp1"),
    *_rows("wipe a disk", commands.wipe, budget_forbids_eviction, covers="wipe"),
    *_rows("rejoin", commands.rejoin, peer_is_down, covers="etcd rejoin", is_damaged=False),
    *_rows("rejoin a damaged member", commands.rejoin, commands.member_is_damaged, is_damaged=True),
    *_rows("defragment", commands.defragment, peer_is_down, covers="etcd defragment", is_full=False),
    *_rows("defragment a full etcd", commands.defragment, is_full=True),
    _row_with_advice("defragment a full etcd", partial(commands.defragment, is_full=True), commands.member_is_damaged),
    *_rows("disarm", commands.disarm, covers="etcd disarm"),
    _row_with_advice("disarm", commands.disarm, commands.member_is_damaged),
    *_rows("restore", commands.restore, covers="etcd restore", has_new_machine=False),
    *_rows("restore with a new machine", commands.restore, has_new_machine=True),
    *_rows("destroy", commands.destroy, covers="destroy"),
    *_rows("finish a migration", commands.finish_migration, covers="kubeadm finish"),
    *_rows("recover", commands.recover, covers="recover"),
    *_rows("retire a worker", resources.retire, has_last_replica, covers=tokens.MEMBERSHIP, name="w1"),
    *_rows("retire a failing worker", resources.retire, name="w1", is_ready=False),
    *_rows("retire a control plane", resources.retire, peer_is_down, covers=tokens.MEMBERSHIP, name="cp1"),
    *_rows("retire an uninstalled machine", resources.retire_uninstalled_machine),
    *_rows("remove a dead control plane", resources.remove_dead_control_plane, resources.dead_machine_runs),
    *_rows("roll back a worker", resources.roll_back, name="w1"),
    *_rows("roll back a control plane", resources.roll_back, name="cp1"),
    *_rows("rename a node", resources.rename),
    *_rows("upgrade Kubernetes", resources.upgrade_kubernetes, resources.worker_is_not_ready, covers=tokens.KUBERNETES),
    *_rows("rotate the Talos CA", resources.rotate, covers=tokens.ROTATION, kind="talos"),
    *_rows("rotate the Kubernetes CA", resources.rotate, covers=tokens.ROTATION, kind="kubernetes"),
    *_rows("rotate the etcd CA", resources.rotate_etcd_ca, covers=tokens.ROTATION),
    *_rows("rotate the token", resources.rotate, covers=tokens.ROTATION, kind="token"),
    *_rows("rotate the token while a broken worker leaves", resources.rotate, kind="token", is_worker_leaving=True),
    *_rows("sync the manifests", resources.sync_manifests, covers=tokens.MANIFESTS),
    *_rows("create the bootstrap objects", resources.create_bootstrap_objects, covers=tokens.BOOTSTRAP_MANIFESTS),
    *_rows("write the Secrets", resources.write_secrets, covers=tokens.MANIFEST_SECRETS),
    *_rows("grant access", resources.grant_access, covers=tokens.TALOS_ACCESS),
    *_rows("revoke access", resources.revoke_access, covers=tokens.TALOS_ACCESS),
    *_rows(
        "remove a kubeadm control plane",
        kubeadm.remove,
        kubeadm.peer_is_down,
        covers=tokens.DEPARTURE,
        name="old1",
        successor="cp1",
    ),
    *_rows(
        "remove an old worker",
        kubeadm.remove,
        kubeadm.successor_is_not_ready,
        kubeadm.successor_has_no_cni,
        name="old-worker",
        successor="w1",
    ),
    *_rows("repeat a kubeadm removal", kubeadm.repeat_removal),
    *_rows(
        "apply a config to workers",
        updates.apply,
        updates.kubelet_was_upgraded_by_hand,
        updates.config_breaks_pods,
        names=("w1", "w2"),
        patch=updates.SYSCTL,
    ),
    *_rows(
        "reboot a worker into a config",
        updates.apply,
        budget_forbids_eviction,
        updates.last_update_has_cut_a_node_off,
        names=("w1",),
        patch=NEEDS_REBOOT,
    ),
    *_rows("reboot a control plane into a config", updates.apply, peer_is_down, names=("cp1",), patch=NEEDS_REBOOT),
    *_rows("try a network change", updates.apply, names=("w1",), patch=updates.NETWORK),
    *_rows("upgrade a worker", updates.upgrade, budget_forbids_eviction, covers=tokens.RELEASE, name="w1"),
    *_rows("upgrade a control plane", updates.upgrade, peer_is_down, name="cp1"),
    *_rows("upgrade from Talos 1.12", updates.upgrade, name="w1", running="v1.12.6"),
    *_rows("upgrade with a config", updates.upgrade_with_config),
    *_rows("correct an early config", updates.correct_early_config),
    *_rows("change a worker's VM", updates.change_machine, budget_forbids_eviction, name="w1"),
    *_rows("change a silent worker's VM", updates.change_machine, name="w1", answers=False),
    *_rows("change a control plane's VM", updates.change_machine, peer_is_down, name="cp1"),
    *_rows("grow a volume", updates.grow_volume),
    *_rows("join a worker", updates.join, name="w1"),
    *_rows("join a control plane", updates.join, name="cp3"),
    *_rows("move a worker", updates.move, name="w1"),
    *_rows("move a control plane", updates.move, peer_is_down, name="cp1"),
    *_rows("boot a server with an old config", servers.boot, servers.bmc_manages_another_node, has_config=True),
    *_rows("boot a server with an old installation", servers.boot, has_config=False),
    *_rows("power off a retired server", servers.power_off, servers.bmc_manages_another_node),
    *_rows("bootstrap", updates.bootstrap),
    *_rows("remove a dead node first", updates.remove_dead_node_first, resources.dead_machine_runs),
)
