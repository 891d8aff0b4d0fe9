"""The Departure resource, whose creation removes one machine of a kubeadm cluster."""

from dataclasses import replace

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiffKind

from talos_stacks.core import tokens
from talos_stacks.core.errors import OperationError
from talos_stacks.engine.plugin.resources.base import Call, Resource, Values, difference
from talos_stacks.lifecycle.kubeadm_removal import spec as kubeadm_spec
from talos_stacks.lifecycle.kubeadm_removal.spec import KubeadmRemoval
from talos_stacks.state.erasures import describe_unconfirmed, erasure_key, may_erase
from talos_stacks.state.properties import BACK


class DepartureResource(Resource):
    """Records that a kubeadm machine was removed. Changing its inputs afterwards has no effect."""

    failures = staticmethod(kubeadm_spec.failures)

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Replace the resource, which repeats the removal, if a refresh found the machine running again."""
        return difference([BACK] if state.get(BACK) else [], PropertyDiffKind.UPDATE_REPLACE)

    async def create(self, inputs: Values, call: Call) -> Values:
        """Remove the machine, or resume its removal."""
        from talos_stacks.lifecycle.kubeadm_removal.run import remove_kubeadm_machine

        removal = replace(KubeadmRemoval.of(inputs), health_checks=call.health_checks)
        machine = removal.machine
        if not may_erase(erasure_key(tokens.DEPARTURE, machine.name, machine.address)):
            raise OperationError(describe_unconfirmed(f"{machine.name} ({machine.address})", "removed"))
        await remove_kubeadm_machine(removal, call.credentials, call.report, call.cloud)
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Detect whether the machine was started again."""
        from talos_stacks.engine.plugin.unrefreshed import or_stored
        from talos_stacks.lifecycle.kubeadm_removal.run import is_back

        removal = KubeadmRemoval.of(state)
        answer = await is_back(removal, call.credentials)
        back = or_stored(answer, None, f"the kubeadm node {removal.machine.name}", call.report)
        return {} if back is None else {BACK: back or None}
