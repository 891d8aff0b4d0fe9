"""The base class of the provider's resources."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiff, PropertyDiffKind

from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.workload.spec import HealthChecks
lazy from talos_stacks.clients.talos import Credentials
lazy from talos_stacks.lifecycle.node_removal.reset_guard import ResetGuard

Values = Mapping[str, Any]
"""Properties as plain Python values. ``lifecycle.unknown.UNKNOWN`` marks a value that is unknown in a preview."""


# A dataclass evaluates its annotations, which would resolve the lazy imports.
type _Credentials = Credentials
type _ResetGuard = ResetGuard


@dataclass(frozen=True)
class Call:
    """The context of one resource operation.

    Attributes:
        identity: Returns the os:admin credentials.
        report: Shows a progress message to the user.
        keys: A cloud's ``accessKey`` and ``secretKey``, if the provider has them.
        cloud: The OpenStack configuration for stopping kubeadm servers, if there is one.
        health_checks: The stack's current health checks of the workload.
        removal: The stack's current settings for a removal, if a Membership may have stored others.
        roster: What the current update, or the command that started it, expects of the machines.
        stack: The name of the resource's stack.
        warned: The nodes that this refresh has already reported as not refreshed.
        reset_guard: What removes the nodes in the destroy of a bare-metal cluster.
    """

    identity: Callable[[], _Credentials]
    report: Callable[[str], None]
    keys: Mapping[str, str] = field(default_factory=dict, repr=False)
    cloud: str = field(default="", repr=False)
    health_checks: HealthChecks = field(default_factory=HealthChecks)
    removal: Values = field(default_factory=dict)
    roster: Roster = field(default_factory=Roster)
    stack: str = ""
    warned: set[str] = field(default_factory=set)
    reset_guard: _ResetGuard | None = None

    @property
    def credentials(self) -> Credentials:
        """The Talos credentials from the provider configuration. Raises OperationError if there are none."""
        return self.identity()


class Resource:
    """A resource type. The async methods may contact nodes, and may be canceled at any time. All raise OperationError.

    ``state`` has the previous inputs and outputs. Create, update and read return the outputs to store on top of the
    inputs or the state, where None removes a property. The default implementations only change the Pulumi state.
    """

    def failures(self, inputs: Values) -> Iterable[tuple[str, str]]:
        """Return the property and the reason for each invalid input. Unknown values pass."""
        return ()

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Compare the inputs with the state, without contacting any node."""
        raise NotImplementedError

    def planned(self, state: Values, inputs: Values) -> Values:
        """Return the outputs that a preview shows. All other outputs are unknown until the update."""
        return {}

    async def create(self, inputs: Values, call: Call) -> Values:
        """Create the resource, or adopt what already exists."""
        return await self.update({}, inputs, call)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Bring the resource to the desired state, resuming an interrupted update if there was one."""
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Return the live state. Whatever is unreachable keeps its stored state, through ``or_stored``.

        ``state`` has the last inputs on top of the stored outputs, and ``state["outputs"]`` has only the outputs.
        """
        return {}

    async def delete(self, state: Values, call: Call) -> None:
        """Delete the resource, resuming an interrupted deletion if there was one."""


def difference(properties: Sequence[str], kind: PropertyDiffKind = PropertyDiffKind.UPDATE) -> DiffResponse:
    """Return a diff of these properties. Any ``kind`` other than UPDATE replaces the resource."""
    return DiffResponse(
        changes=bool(properties),
        replaces=[] if kind is PropertyDiffKind.UPDATE else list(properties),
        diffs=list(properties),
        detailed_diff={name: PropertyDiff(kind, input_diff=False) for name in properties},
    )
