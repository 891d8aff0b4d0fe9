"""Ask a running cluster whether it is healthy and matches its stack."""

from talos_stacks.engine import backend
from talos_stacks.engine.cluster.context import ClusterContext, run_async
from talos_stacks.engine.stack_file import StackFile
from talos_stacks.engine.status.collect import observe_cluster
from talos_stacks.engine.status.desired import DesiredState, load_desired
from talos_stacks.engine.status.evaluate import rollout_blockers
from talos_stacks.lifecycle.health.polling import QUICK_PROBE
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.lifecycle.workload.presets import find_checks
from talos_stacks.lifecycle.workload.probe import Scope, WorkloadProbe
from talos_stacks.lifecycle.workload.spec import is_skipped


def find_problems(stack: StackFile) -> tuple[str, ...]:
    """Check the nodes, etcd, Kubernetes and the health checks. Raises CliError."""
    with load_desired(stack, lambda: stack.exported or backend.decrypted_resources(stack)) as (context, desired):
        return run_async(lambda: _observe(context, desired))


async def _observe(context: ClusterContext, desired: DesiredState) -> tuple[str, ...]:
    observed = await observe_cluster(context, desired.topology, {})
    problems = tuple(rollout_blockers(desired, observed))
    if problems or is_skipped():
        return problems
    async with QUICK_PROBE.client_pool(context.credentials) as client_pool:
        api = await ready_api(client_pool, context.members, context.members[0], QUICK_PROBE)
        settings = health_checks_of(context.topology)
        scope = Scope(excluded_namespaces=settings.workloads.excluded_namespaces)
        unmet = await WorkloadProbe(await find_checks(api, settings), scope, needs_proof=False).poll(api)
    return (f"a health check fails: expected {unmet.waiting_for}, but {unmet.seen}",) if unmet else ()
