"""Create the objects of the manifests that belong to the bootstrap only. They enter no inventory."""

from collections.abc import Mapping

from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.core import progress
from talos_stacks.core.errors import OperationError
from talos_stacks.findings import join_names
from talos_stacks.lifecycle.health.polling import Report
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.manifests.run import format_reasons, retry_with_api
from talos_stacks.lifecycle.manifests.spec import BootstrapManifests
from talos_stacks.lifecycle.manifests.takeover import DesiredObject
from talos_stacks.lifecycle.node.kubernetes_node import operation_context


async def create_bootstrap_objects(spec: BootstrapManifests, credentials: Credentials, report: Report) -> None:
    """Apply the objects, except what another tool has taken over meanwhile. Raises OperationError."""
    desired: Mapping[Reference, DesiredObject] = {}
    outcome = Outcome()

    def name(reference: Reference) -> str:
        return f"{reference} of manifest {desired[reference].manifest}"

    async def attempt(api: Client) -> str:
        nonlocal desired, outcome
        try:
            listed = await (await client_pool.client(spec.control_planes[0])).manifests()
        except TalosError as error:
            return error.message
        if not listed:
            # Talos lists its own manifests before its API server starts. Without them, no real Kubernetes runs here.
            report(progress.notice("", "the control plane lists no manifests, so no object was created"))
            return ""
        applier = Applier(api)
        desired = await applier.resolve(spec.objects)
        outcome = await applier.run(desired)
        for reference, verb in outcome.actions.items():
            report(f"{name(reference)} was {verb}")
        # Talos creates the other manifests at the same time, and those may have the CRD or the Namespace.
        for reference in outcome.not_found:
            outcome.waiting[reference] = outcome.rejected.pop(reference)
        return "" if outcome.rejected else format_reasons(outcome.waiting)

    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        waiting_for, hint = "the objects of manifests.bootstrapOnly to be created", "correct them and run `up` again"
        await retry_with_api(spec.control_planes, client_pool, wait_options, waiting_for, attempt, hint)
    for takeover in outcome.takeovers:
        tools = join_names(takeover.tools)
        report(progress.notice("", f"manifest {takeover.manifest} is left to {tools}, which took it over"))
    for reference, by in outcome.taken_over.items():
        report(f"{name(reference)}: skipped, because {by} took it over")
    if outcome.rejected:
        raise OperationError(outcome.describe_rejections(name))
