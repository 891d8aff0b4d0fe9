"""The steps that are left at the end of a kubeadm migration, each with its fix."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from talos_stacks.engine.cluster.context import ClusterContext
from talos_stacks.engine.cluster.kubeadm_cleanup import MigrationProgress, find_key_copies
from talos_stacks.migration.kubeadm.leftovers import ADMINISTRATORS
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY


@dataclass(frozen=True)
class RemainingStep:
    """Something left over from kubeadm, and its fix. ``may_stay`` means that the fix is optional."""

    problem: str
    hint: str
    may_stay: bool = False


def remaining_steps(
    context: ClusterContext, progress: MigrationProgress, folders: Sequence[Path]
) -> list[RemainingStep]:
    """Return the steps in order. ``folders`` are searched for copies of kubeadm's keys, besides the project."""
    return [*_cluster_steps(context, progress), *_credential_steps(context, progress, folders)]


def _cluster_steps(context: ClusterContext, progress: MigrationProgress) -> Iterator[RemainingStep]:
    """Yield the remaining steps in the stack file and in the cluster."""
    stack, topology = context.stack, context.topology
    yield from (
        RemainingStep(blocker, "continue the migration: docs/how-to/migrate-from-kubeadm.md#5-migrate-in-steps")
        for blocker in progress.blockers
    )
    if topology.kubeadm and not progress.blockers:
        problem = f"{stack.path.name} has `kubeadm` and `replaces`"
        yield RemainingStep(
            problem, f"remove them, then run `talos-stacks up --stack {stack.name}`, which changes no node"
        )
    finish = f"`talos-stacks kubeadm finish --stack {stack.name} --yes`"
    if progress.leftovers.needs_token:
        problem = "new nodes still join with kubeadm's bootstrap token"
        if not progress.leftovers.has_token:
            problem = "no new node can join: the bootstrap token in the machine configs is not in Kubernetes"
        yield RemainingStep(problem, f"{finish} replaces it on all nodes")
    if removable := list(progress.leftovers.removable):
        yield RemainingStep(f"only kubeadm needs {', '.join(map(str, removable))}", f"{finish} deletes these")
    if progress.leftovers.has_kube_proxy and not topology.network.kube_proxy:
        problem = "kubeadm's kube-proxy keeps its version when Kubernetes is upgraded"
        hint = "update its image yourself, or see docs/how-to/migrate-from-kubeadm.md#afterward"
        yield RemainingStep(problem, hint, may_stay=True)
    if progress.has_unencrypted_secrets:
        yield RemainingStep("Secrets created before encryption at rest are not encrypted", f"{finish} rewrites them")
    if progress.key is None:
        problem = "some control planes encrypt Secrets, and others do not"
        yield RemainingStep(
            problem, f"`talos-stacks up --stack {stack.name}` resumes the rollout; do not remove the key again"
        )
    elif not progress.key:
        hint = "see docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest to enable it"
        yield RemainingStep("Secrets are not encrypted at rest", hint, may_stay=True)


def _credential_steps(
    context: ClusterContext, progress: MigrationProgress, folders: Sequence[Path]
) -> Iterator[RemainingStep]:
    """Yield the credentials outside the cluster that still give access to it."""
    assert context.state  # noqa: S101 - `finish` always reads the state
    stack, imported = context.stack, context.stack.folder / (context.topology.secrets.import_from or "")
    if imported.is_file():
        yield RemainingStep(f"{imported} has the machine secrets in plaintext", "delete it; they are in the state")
    for name in sorted({MACHINE_SECRETS_KEY, BOOTSTRAP_TOKEN_KEY} & context.state.config.keys()):
        yield RemainingStep(
            f"{name} is still in the stack's config",
            f"run `talos-stacks pulumi config rm {name} --stack {stack.name}`; it is in the state",
        )
    for path, problem in find_key_copies([stack.folder, imported, *folders], context.state.bundle):
        yield RemainingStep(f"{path} is {problem}", "delete it, or move it to a secret store")
    if progress.leftovers.has_kubeadm_ca:
        hint = f"`talos-stacks rotate-ca kubernetes --stack {stack.name}` revokes them all"
        if progress.leftovers.is_admin_conf_valid:
            hint += f"; `kubectl delete clusterrolebinding {ADMINISTRATORS}` revokes only admin.conf"
        problem = (
            "copies of admin.conf and other certificates from kubeadm give access to the cluster until they expire"
        )
        yield RemainingStep(problem, hint, may_stay=True)
