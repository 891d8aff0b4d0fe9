"""Create the objects of the manifests that belong to the bootstrap only. They enter no inventory."""

from collections.abc import Mapping

from talos_stacks import progress
from talos_stacks.clients.kubernetes import Client
from talos_stacks.clients.kubernetes.objects import Reference
from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.findings import join_names
from talos_stacks.health.polling import Report
from talos_stacks.lifecycle.errors import OperationError
from talos_stacks.lifecycle.manifests.apply import Applier, Outcome
from talos_stacks.lifecycle.manifests.run import format_reasons, retry_with_api
from talos_stacks.lifecycle.manifests.spec import BootstrapManifests
from talos_stacks.lifecycle.manifests.takeover import DesiredObject
from talos_stacks.lifecycle.node.kubernetes_node import operation_context


async def create_bootstrap_objects(spec: BootstrapManifests, credentials: Credentials, report: Report) -> None:
    """Apply the objects, except what another tool has taken over meanwhile. Raises OperationError."""
    async with operation_context(spec.timeout, credentials, report) as (client_pool, wait_options):
        creator = _Creator(spec, client_pool, wait_options.report)
        waiting_for, hint = "the objects of manifests.bootstrapOnly to be created", "correct them and run `up` again"
        await retry_with_api(spec.control_planes, client_pool, wait_options, waiting_for, creator.attempt, hint)
        creator.finish()


class _Creator:
    """Creates the objects in one cluster, and holds the results of its latest attempt."""

    def __init__(self, spec: BootstrapManifests, client_pool: ClientPool, report: Report) -> None:
        self._spec = spec
        self._client_pool = client_pool
        self._report = report
        self._desired: Mapping[Reference, DesiredObject] = {}
        self._outcome = Outcome()

    async def attempt(self, api: Client) -> str:
        """Apply all objects, and return what they are waiting for."""
        try:
            listed = await (await self._client_pool.client(self._spec.control_planes[0])).manifests()
        except TalosError as error:
            return error.message
        if not listed:
            # Talos lists its own manifests before its API server starts. Without them, no real Kubernetes runs here.
            self._report(progress.notice("", "the control plane lists no manifests, so no object was created"))
            return ""
        applier = Applier(api)
        self._desired = await applier.resolve(self._spec.objects)
        self._outcome = outcome = await applier.run(self._desired)
        for reference, verb in outcome.actions.items():
            self._report(f"{self._name(reference)} was {verb}")
        # Talos creates the other manifests at the same time, and those may have the CRD or the Namespace.
        for reference in outcome.not_found:
            outcome.waiting[reference] = outcome.rejected.pop(reference)
        return "" if outcome.rejected else format_reasons(outcome.waiting)

    def finish(self) -> None:
        """Report what was skipped, and raise OperationError if Kubernetes has rejected an object."""
        for takeover in self._outcome.takeovers:
            tools = join_names(takeover.tools)
            self._report(progress.notice("", f"manifest {takeover.manifest} is left to {tools}, which took it over"))
        for reference, by in self._outcome.taken_over.items():
            self._report(f"{self._name(reference)}: skipped, because {by} took it over")
        if self._outcome.rejected:
            raise OperationError(self._outcome.describe_rejections(self._name))

    def _name(self, reference: Reference) -> str:
        return f"{reference} of manifest {self._desired[reference].manifest}"
