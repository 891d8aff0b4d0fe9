"""What every resource of this provider offers, so that the plugin needs no branch."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from pulumi.provider.experimental.provider import DiffResponse, PropertyDiff, PropertyDiffKind

if TYPE_CHECKING:
    from talos_stacks.clients.talos import Credentials  # a preview goes without

Values = Mapping[str, Any]
"""Properties as plain values; ``provider.unknown.UNKNOWN`` stands for what a preview does not know yet."""


@dataclass(frozen=True)
class Call:
    """How machines are asked: ``identity`` of os:admin, and ``report`` takes lines of progress for people.

    ``keys`` has the ``accessKey`` and the ``secretKey`` of a cloud, where the provider was given them.
    ``cloud`` says who asks OpenStack about servers that this program did not make, where there may be any.
    """

    identity: Callable[[], "Credentials"]
    report: Callable[[str], None]
    keys: Mapping[str, str] = field(default_factory=dict, repr=False)
    cloud: str = field(default="", repr=False)

    @property
    def credentials(self) -> "Credentials":
        """The identity in the provider's configuration. Raises Refused where it has none."""
        return self.identity()


class Resource:
    """One resource. All but ``failures``, ``diff`` and ``planned`` ask machines, and may be cancelled at any moment.

    ``state`` is what is on record: the inputs of before, and what was returned then. Create, update and read return
    what is put on record beside the inputs or the state; None takes a property away. All raise Refused. What a
    resource does not define asks nobody, and changes nothing but the record.
    """

    def failures(self, inputs: Values) -> Iterable[tuple[str, str]]:
        """Say what is wrong with inputs: property and reason. What is not known yet is right."""
        return ()

    def diff(self, state: Values, inputs: Values) -> DiffResponse:
        """Say what changes, from the record alone."""
        raise NotImplementedError

    def planned(self, state: Values, inputs: Values) -> Values:
        """Return what a preview shows beside the inputs; what is not among it is unknown until it is made."""
        return {}

    async def create(self, inputs: Values, call: Call) -> Values:
        """Adopt what is there, or make what is wanted."""
        return await self.update({}, inputs, call)

    async def update(self, state: Values, inputs: Values, call: Call) -> Values:
        """Bring what is there to what is wanted, wherever an earlier run left it."""
        return {}

    async def read(self, state: Values, call: Call) -> Values:
        """Say what is there. What does not answer is unknown, and keeps what is on record.

        Here the inputs of the last run lie over the record, which ``state["outputs"]`` has alone.
        """
        return {}

    async def delete(self, state: Values, call: Call) -> None:
        """End it, wherever an earlier run left it."""


def difference(found: Sequence[str], kind: PropertyDiffKind = PropertyDiffKind.UPDATE) -> DiffResponse:
    """Say that these properties differ; any other ``kind`` than an update has the resource made anew."""
    return DiffResponse(
        changes=bool(found),
        replaces=[] if kind is PropertyDiffKind.UPDATE else list(found),
        diffs=list(found),
        detailed_diff={name: PropertyDiff(kind, input_diff=False) for name in found},
    )
