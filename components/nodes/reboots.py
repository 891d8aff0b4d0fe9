"""Edits that reboot a machine which its platform has made: a preview shows no more of them than a property."""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from typing import Any

import pulumi

from talos_stacks.machineconfig.impact import Impact
from talos_stacks.topology import Topology

from ..changes.talos_upgrade import few_of, without_api
from .imports import differences

_GROWS = "size"
"""Of a disk: that is done while the machine runs."""


class Reboots:
    """Looks at each change of a machine before it is made. A hook that fails stops nothing."""

    def __init__(self, topology: Topology, causes: Mapping[str, str]) -> None:
        """Nothing was said yet; ``causes`` are ``Words.reboots``."""
        self._topology = topology
        self._causes = causes
        self._names: defaultdict[str, list[str]] = defaultdict(list)
        options = pulumi.ResourceHookOptions(on_dry_run=True, ignore_errors=True)
        self.hook = pulumi.ResourceHook("what reboots a machine", self._tell, options)

    def sum_up(self, machines: Iterable[pulumi.Resource]) -> None:
        """Say at the end of a preview which key of the stack file reboots which machines."""
        if pulumi.runtime.is_dry_run():
            pulumi.Output.all(*(each.urn for each in machines)).apply(lambda _: self._say())

    async def _tell(self, args: pulumi.ResourceHookArgs) -> None:
        for key in rebooting(args.old_inputs, args.new_inputs, self._causes):
            self._names[key].append(args.name)

    def _say(self) -> None:
        for key, names in sorted(self._names.items()):
            away = without_api(self._topology, names)
            pulumi.log.warn(f"{key}: {Impact.REBOOT.value} ({few_of(sorted(names))}){away}")


def rebooting(old: Any, new: Any, causes: Mapping[str, str]) -> set[str]:
    """Return the keys of the stack file for which a machine is rebooted, of its inputs before and after."""
    changed = [".".join(path) for path, _, _ in differences(old, new) if path[-1] != _GROWS]
    found = (
        max((each for each in causes if f"{path}.".startswith(f"{each}.")), key=len, default="") for path in changed
    )
    return {causes[each] for each in found if each}
