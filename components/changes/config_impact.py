"""What a change of its configuration does to a machine that lives, and what it does not do: said at preview already."""

from collections import defaultdict
from collections.abc import Iterable
from typing import Any

import pulumi

from talos_stacks.machineconfig.immutable_fields import both, read_once
from talos_stacks.machineconfig.impact import Effect, Impact, effects
from talos_stacks.machineconfig.provenance.lookup import Causes
from talos_stacks.topology import Topology

from .talos_upgrade import few_of, without_api

_INPUT = "machineConfigurationInput"


class Telling:
    """Looks at each change of a configuration before it is made.

    The engine knows the configuration that was applied, and gives it to the hook in a preview too. A hook that fails
    stops nothing.
    """

    def __init__(self, topology: Topology, causes: Causes) -> None:
        """Nothing was said yet."""
        self._topology = topology
        self._causes = causes
        self._rotations = topology.secrets.rotations
        self._said: set[str] = set()
        self._effects: defaultdict[Effect, list[str]] = defaultdict(list)
        self.hook = pulumi.ResourceHook(
            "what is not read again", self._tell, pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
        )

    def sum_up(self, applied: Iterable[pulumi.Resource]) -> None:
        """Say at the end of a preview what each changed place does, and to which machines."""
        if pulumi.runtime.is_dry_run():
            pulumi.Output.all(*(each.urn for each in applied)).apply(lambda _: self._say())

    async def _tell(self, args: pulumi.ResourceHookArgs) -> None:
        old, new = await configuration_in(args.old_inputs), await configuration_in(args.new_inputs)
        sides = both(old, new) if old and new else None
        if sides is None:
            return
        node = self._topology.node(args.name)
        minor, upgrades = self._topology.talos_of(node).minor, self._topology.installs(node)
        for effect in effects(*sides, minor, upgrades=upgrades):
            if not self._is_rotated(effect.place):
                self._effects[effect].append(args.name)
        for field in read_once(*sides):
            if self._is_rotated(field.path):
                continue
            # What one line makes of all nodes of a role is said once.
            of_all, cause = field.path.startswith("cluster."), self._causes.of(args.name, field.path)
            key = f"{cause} {field}" if of_all else f"{args.name} {field}"
            if key not in self._said:
                self._said.add(key)
                pulumi.log.warn(f"{cause} ({args.name}{' and others alike' if of_all else ''}): {field}")

    def _is_rotated(self, place: str) -> bool:
        """Whether it is a secret that machines get by its rotation, which says so itself."""
        rotations = self._rotations
        ours = {"machine.ca": rotations.talos, "cluster.ca": rotations.kubernetes, "cluster.token": rotations.token}
        return any(count and f"{place}.".startswith(f"{path}.") for path, count in ours.items())

    def _say(self) -> None:
        for effect, names in sorted(self._effects.items(), key=lambda each: each[0].place):
            line = f"{effect.place}: {effect.impact.value} ({few_of(sorted(names))})"
            away = without_api(self._topology, names) if effect.impact is Impact.REBOOT else ""
            (pulumi.log.warn if away else pulumi.log.info)(f"{line}{away}")


async def configuration_in(inputs: Any) -> str:
    """Return the configuration in the inputs of an apply; nothing where it is not known yet."""
    value = await pulumi.Output.from_input((inputs or {}).get(_INPUT)).future()
    return value if isinstance(value, str) else ""
