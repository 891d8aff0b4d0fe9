"""The modules that decide or enforce a guard."""

from functools import cache

from tests.checkout import ROOT

GUARDS = {
    "quorum": (
        "components/changes/node_removal.py",
        "components/rollout/dead_member.py",
        "components/rollout/gates.py",
        "talos_stacks/cli/commands/etcd/rejoin.py",
        "talos_stacks/health/etcd.py",
        "talos_stacks/health/etcd_maintenance.py",
        "talos_stacks/health/members.py",
        "talos_stacks/health/quorum.py",
        "talos_stacks/lifecycle/node/etcd_member.py",
        "talos_stacks/lifecycle/node/quorum_lock.py",
        "talos_stacks/lifecycle/node/rejoin.py",
        "talos_stacks/lifecycle/node_removal/*.py",
        "talos_stacks/lifecycle/rollout/slots.py",
    ),
    "identity": (
        "components/nodes/proxmox/identity.py",
        "components/relay/trust.py",
        "talos_stacks/cli/commands/up/existing_cluster.py",
        "talos_stacks/clients/talos/guard.py",
        "talos_stacks/deployed/leaving_vms.py",
        "talos_stacks/deployed/roster.py",
        "talos_stacks/deployed/vm_identity.py",
        "talos_stacks/health/identity.py",
        "talos_stacks/lifecycle/inspection/disk_identity.py",
        "talos_stacks/machine_identity.py",
    ),
    "erasures": (
        "components/foundation/deletions.py",
        "components/nodes/erasures.py",
        "talos_stacks/cli/commands/destroy.py",
        "talos_stacks/cli/commands/replace.py",
        "talos_stacks/cli/commands/reset.py",
        "talos_stacks/cli/commands/up/confirmation.py",
        "talos_stacks/cli/commands/up/stack_update.py",
        "talos_stacks/cli/commands/wipe.py",
        "talos_stacks/cli/output/confirm.py",
        "talos_stacks/deployed/destroy_checks.py",
        "talos_stacks/deployed/plain_destroy.py",
        "talos_stacks/health/workload/last_replicas.py",
        "talos_stacks/lifecycle/node/wipe*.py",
        "talos_stacks/pulumi_cli/*erasures.py",
        "talos_stacks/pulumi_cli/invocation.py",
        "talos_stacks/pulumi_state/erasures.py",
    ),
    "drains": (
        "components/rollout/machine_change.py",
        "components/transforms/guard.py",
        "components/transforms/options.py",
        "components/rollout/shared_drain.py",
        "talos_stacks/clients/kubernetes/drain.py",
        "talos_stacks/health/workload/baseline.py",
        "talos_stacks/health/workload/shortfalls.py",
        "talos_stacks/lifecycle/node/kubernetes_node.py",
        "talos_stacks/lifecycle/node/outage.py",
        "talos_stacks/lifecycle/node/reboot.py",
        "talos_stacks/lifecycle/node/recovery_gate.py",
        "talos_stacks/lifecycle/talos_upgrade/run.py",
        "talos_stacks/machineconfig/kept_link_values.py",
    ),
    "snapshots": (
        "components/rollout/etcd_backup.py",
        "talos_stacks/cli/commands/etcd/restore*.py",
        "talos_stacks/lifecycle/snapshots/create.py",
        "talos_stacks/lifecycle/snapshots/encryption.py",
        "talos_stacks/lifecycle/snapshots/origin.py",
        "talos_stacks/lifecycle/snapshots/ownership.py",
        "talos_stacks/lifecycle/snapshots/precaution.py",
        "talos_stacks/lifecycle/snapshots/restore.py",
    ),
    "secrets": (
        "components/machine_config.py",
        "components/machine_secrets.py",
        "talos_stacks/cli/deployed/update.py",
        "talos_stacks/machineconfig/redaction.py",
        "talos_stacks/masking.py",
        "talos_stacks/pulumi_cli/start_guards.py",
        "talos_stacks/restricted_secrets.py",
    ),
    "locks": (
        "talos_stacks/pulumi_cli/*lock*.py",
        "talos_stacks/pulumi_cli/recover.py",
    ),
    "plans": (
        "components/runtime/confirmed_inputs.py",
        "components/state/saved_plan.py",
        "talos_stacks/cli/commands/approval/*.py",
        "talos_stacks/cli/commands/up/fingerprint.py",
        "talos_stacks/pulumi_cli/plan*.py",
    ),
    "resuming": (
        "components/nodes/replacements.py",
        "components/relay/bootstrap.py",
        "components/rollout/effect_gate.py",
        "components/state/failed_updates.py",
        "components/update/unfinished_update.py",
        "talos_stacks/lifecycle/node/leftover_cordons.py",
        "talos_stacks/lifecycle/talos_upgrade/interrupted.py",
        "talos_stacks/lifecycle/talos_upgrade/steps.py",
        "talos_stacks/pulumi_state/begun_update.py",
    ),
    "kubeadm": (
        "components/rollout/migration_gates.py",
        "components/rollout/migration_preflight.py",
        "components/inputs/imported_pki.py",
        "components/update/kubeadm_machines.py",
        "talos_stacks/cli/deployed/kubeadm_machines.py",
        "talos_stacks/migration/running_cluster.py",
        "talos_stacks/cli/commands/kubeadm/finish.py",
        "talos_stacks/lifecycle/kubeadm_removal/*.py",
    ),
}
PROTECTIONS = ("Output.secret", "mask")
"""The functions that protect a value. Their calls are broken in every module, not only in those of ``GUARDS``."""


def modules_of(name: str) -> list[str]:
    """Return the modules of a kind of guard, or those that match a path."""
    paths = (path for pattern in GUARDS.get(name, [name]) for path in ROOT.glob(pattern))
    return sorted(path.relative_to(ROOT).as_posix() for path in paths)


@cache
def guard_modules() -> list[str]:
    return [module for kind in GUARDS for module in modules_of(kind)]


@cache
def all_modules() -> list[str]:
    """Return the modules of the guards, and all others that protect a value."""
    modules = set(guard_modules())
    for module in modules_of("components/**/*.py") + modules_of("talos_stacks/**/*.py"):
        text = (ROOT / module).read_text(encoding="utf-8")
        if "/simulator/" not in module and any(f"{function}(" in text for function in PROTECTIONS):
            modules.add(module)
    return sorted(modules)
