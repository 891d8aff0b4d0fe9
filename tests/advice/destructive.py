"""The advice that erases, deletes, forces, rolls back or comments out, and how each piece was verified."""

import re

from tests.advice.collection import Text

_STARTS = r"(?:^|[;.:,] |\bor |\band |\bthen |\bfirst |\balso |\| )"
ACTIONS = {
    "comment-out": r"comment out|leave (?:them|the node's entry) out",
    "delete": rf"{_STARTS}(?<!\$patch: )delete |kubectl .*delete|qm destroy|(?:openstack|scw) [^`]*delete"
    "|recreate the object",
    "destroy": r"`talos-stacks destroy|or destroy ",
    "force": r"--force|--discard-current|--lost|--power-cycle|RECONFIGURE=|=VALUE talos-stacks|kubectl annotate.*-`",
    "forget": r"pulumi (?:state (?:delete|taint|unprotect)|stack rm|config rm)",
    "migrate": r"storage migration",
    "rejoin": r"`talos-stacks etcd rejoin|^rejoin VALUE$",
    "remove-member": r"remove-member|etcdctl member remove",
    "replace": r"talos-stacks (?:replace|up --replace)",
    "reset": rf"`talos-stacks reset|`talosctl [^`]*reset|{_STARTS}reset (?:it|the|that|or) ",
    "restore": r"`talos-stacks etcd restore|recover [^`]*--restore|^restore SNAPSHOT$",
    "retire": rf"set `retire: true`|{_STARTS}retire ",
    "roll-back": r"`talosctl [^`]*rollback",
    "wipe": rf"{_STARTS}wipe |`talos(?:ctl|-stacks) [^`]*wipe ",
}

FOLLOWED = (
    (
        "components/nodes/erasures.py",
        "state delete",
        "e2e/test_import_vms.py::test_vm_of_a_rejected_import_is_not_deleted_with_its_entry",
    ),
    (
        "components/nodes/openstack/guest_agent.py",
        "replace",
        "e2e/test_new_stacks.py::test_guest_agent_comes_only_with_a_new_openstack_server",
    ),
    (
        "components/nodes/replacements.py",
        "up --replace",
        "components/platforms/test_replacements.py::test_request_for_a_new_machine_does_not_cover_its_volume",
    ),
    (
        "components/nodes/scaleway/images.py",
        "state taint",
        "e2e/test_staging.py::test_failed_image_import_succeeds_after_following_the_hint",
    ),
    (
        "cli/commands/etcd/restore.py",
        "rebuild it with",
        "e2e/test_lost_control_planes.py::test_advice_after_a_restore_rebuilds_the_lost_nodes",
    ),
    (
        "cli/commands/etcd/snapshot.py",
        "--force",
        "cli/test_etcd.py::test_out_file_is_replaced_atomically_and_only_with_force",
    ),
    (
        "cli/commands/recover/running_cluster.py",
        "leave them out",
        "e2e/test_repairs.py::test_node_that_is_left_out_after_a_rejected_rebuild_is_not_erased",
    ),
    ("health/cluster.py", "remove-member", "advice/test_machines.py::test_dead_member_is_removed"),
    (
        "health/cluster.py",
        "etcdctl member remove",
        "e2e/test_kubeadm_migration_faults.py::test_each_fault_stops_the_migration_until_it_is_fixed",
    ),
    (
        "health/etcd_maintenance.py",
        "rejoin",
        "cli/test_etcd_repairs.py::test_rejoin_repairs_the_corrupt_member_and_no_other",
    ),
    (
        "health/etcd_maintenance.py",
        "restore",
        "cli/test_etcd_repairs.py::test_corrupt_cluster_is_restored_from_a_copied_database",
    ),
    ("health/members.py", "remove-member", "advice/test_machines.py::test_dead_member_is_removed"),
    ("health/members.py", "reset`", "advice/test_machines.py::test_running_member_that_the_stack_lacks_is_reset"),
    (
        "health/reconfigure.py",
        "up --refresh",
        "e2e/test_upgrade_faults.py::test_refresh_detects_manual_upgrade_and_reset_and_up_reverts_them",
    ),
    (
        "lifecycle/address_move/peer_url.py",
        "remove-member",
        "components/rollout/test_address_moves.py::test_advice_repairs_a_stuck_member_without_a_route_to_etcd",
    ),
    (
        "lifecycle/manifests/fixes.py",
        "storage migration",
        "simulator/machine/test_kubernetes.py::test_advice_migrates_a_crd_and_keeps_its_objects",
    ),
    (
        "lifecycle/manifests/fixes.py",
        "--cascade=orphan",
        "simulator/machine/test_kubernetes.py::test_advice_recreates_a_stateful_set_and_keeps_its_claim",
    ),
    (
        "lifecycle/manifests/fixes.py",
        "`up` again;",
        "simulator/machine/test_kubernetes.py::test_advice_recreates_an_object_without_data",
    ),
    (
        "lifecycle/node/lease_gate.py",
        "kubectl annotate",
        "components/rollout/test_lease_gate.py::test_advice_for_a_node_whose_change_is_not_the_cause_lets_the_update_continue",
    ),
    (
        "lifecycle/node/wipe_plan.py",
        "forget that wipe",
        "cli/test_wipe_identity.py::test_advice_forgets_an_unfinished_wipe_and_erases_nothing",
    ),
    (
        "lifecycle/servers/run.py",
        ", or run `talos-stacks up --power-cycle",
        "e2e/test_redfish.py::test_servers_are_booted_replaced_and_powered_off",
    ),
    (
        "lifecycle/snapshots/restore.py",
        "--discard-current",
        "cli/test_etcd_repairs.py::test_restore_goes_back_in_time_and_saves_the_current_data",
    ),
    (
        "lifecycle/talos_upgrade/rollback_hint.py",
        "rollback`",
        "advice/test_machines.py::test_only_the_unready_node_is_rolled_back",
    ),
    (
        "pulumi_cli/recover.py",
        "--restore",
        "e2e/test_s3_backend.py::test_unreadable_state_is_restored_from_a_backup_on_request",
    ),
)
"""The end of a file's path, a phrase of its hint, and the test that provokes the error and follows the hint."""


def actions_in(advice: Text) -> list[str]:
    """Return the destructive actions that a text advises."""
    if advice.is_help:
        return []
    return [action for action, pattern in ACTIONS.items() if re.search(pattern, advice.text, re.IGNORECASE)]


def is_followed(advice: Text) -> bool:
    return any(advice.file.endswith(file) and phrase in advice.text for file, phrase, _ in FOLLOWED)
