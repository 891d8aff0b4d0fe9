"""Find out whether a stack is up to date and healthy, so that the stacks after it may change."""

from dataclasses import dataclass, replace

from talos_stacks.cli.commands.preview.pulumi_preview import run_preview
from talos_stacks.cli.commands.status.collect import observe_cluster
from talos_stacks.cli.commands.status.desired import DesiredState
from talos_stacks.cli.commands.status.display import load_desired
from talos_stacks.cli.commands.status.evaluate import rollout_blockers
from talos_stacks.cli.deployed import backend
from talos_stacks.cli.deployed.cluster_context import ClusterContext, load_topology, run_async
from talos_stacks.cli.deployed.history import History
from talos_stacks.cli.project.stackfile import StackFile
from talos_stacks.health.probes import QUICK_PROBE
from talos_stacks.health.workload.probe import WorkloadProbe
from talos_stacks.health.workload.spec import is_skipped
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.task_inputs import health_checks_of


@dataclass(frozen=True)
class Readiness:
    """One observation of a stack."""

    problems: tuple[str, ...] = ()
    changed_at: float = 0.0
    """The Unix time since which the stack runs its latest change."""
    caveat: str = ""
    """What could not be checked, although nothing is wrong."""


def assess(stack: StackFile) -> Readiness:
    """Check the last update, the nodes, etcd, Kubernetes and the health checks. Raises CliError."""
    history = History.read(stack)
    if not history.is_finished:
        return Readiness(("its last update has not succeeded",))
    if not stack.has_cluster:
        return Readiness(changed_at=history.changed_at)
    if load_topology(stack).platform.port_forward_mode == "during-up":
        caveat = "its nodes are reachable only during an update, so only the health gates of that update count"
        return Readiness(changed_at=history.changed_at, caveat=caveat)
    with load_desired(stack, lambda: backend.decrypted_resources(stack)) as (context, desired):
        return Readiness(run_async(lambda: _find_problems(context, desired)), history.changed_at)


def assess_with_preview(stack: StackFile) -> Readiness:
    """Assess a stack that this command has not updated. Only a preview shows a change of VMs or manifests."""
    readiness = assess(stack)
    if readiness.problems:
        return readiness
    preview = run_preview(stack)
    if preview.errors:
        return replace(readiness, problems=(f"its preview fails: {preview.errors[0]}",))
    return replace(readiness, problems=("it has pending changes",)) if preview.steps else readiness


async def _find_problems(context: ClusterContext, desired: DesiredState) -> tuple[str, ...]:
    observed = await observe_cluster(desired.topology, context.credentials, {})
    problems = tuple(rollout_blockers(desired, observed))
    checks = health_checks_of(context.topology).checks
    if problems or not checks or is_skipped():
        return problems
    async with QUICK_PROBE.client_pool(context.credentials) as client_pool:
        api = await ready_api(client_pool, context.members, context.members[0], QUICK_PROBE)
        unmet = await WorkloadProbe(checks, needs_proof=False).poll(api)
    return (f"a health check fails: expected {unmet.waiting_for}, but {unmet.seen}",) if unmet else ()
