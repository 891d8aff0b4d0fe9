"""Machines and volumes that were there before the stack, which takes them over as they are: docs/adr/0057."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from itertools import zip_longest
from typing import Any

import pulumi

from talos_stacks.findings import Finding, Path

_DEFAULTS = "__defaults"
"""What a provider notes among the inputs, for itself."""


class Adoption:
    """Knows what is in the state already, and lets nothing change what is adopted."""

    def __init__(self, state: Sequence[Mapping[str, Any]]) -> None:
        """Begin with the resources that the last run left."""
        self._known = {
            (each["type"].rpartition(":")[2], each["urn"].rpartition("::")[2]): each.get("inputs") or {}
            for each in state
        }
        self._refused: list[str] = []

    def options(self, kind: str, name: str, identity: str | None, unread: Sequence[str] = ()) -> pulumi.ResourceOptions:
        """Return the options that import a resource, if it has an id and is not in the state yet.

        The engine would take one that is there for another if its id is written differently, and delete the first.
        ``unread`` are inputs that the provider cannot ask for, so that they would always differ: they stay ignored.
        """
        if (known := self._known.get((kind, name))) is not None:
            return pulumi.ResourceOptions(ignore_changes=[each for each in unread if not _has(known, each)])
        if identity is None:
            return pulumi.ResourceOptions()
        # What is protected is not replaced, whatever the provider finds different.
        return pulumi.ResourceOptions(import_=identity, protect=True, ignore_changes=list(unread))

    def gates(
        self,
        name: str,
        place: Path,
        keys: Mapping[str, Path],
        unnoticed: Collection[str],
        around: pulumi.ResourceHookBinding | None = None,
    ) -> pulumi.ResourceHookBinding:
        """Return the gates around a change of what is adopted, which refuse it: in a preview already.

        ``place`` is where the stack file has it, and ``keys`` say where each property is, below that or from
        ``platform`` on; ``unnoticed`` are those that may change, as the machine does not notice. ``around`` are the
        gates that it has anyway.
        """

        async def refuse(args: pulumi.ResourceHookArgs) -> None:
            found = [str(each) for each in refused(name, place, args, keys, unnoticed)]
            self._refused += found
            if found and not pulumi.runtime.is_dry_run():
                raise self._error(found)

        options = pulumi.ResourceHookOptions(on_dry_run=True)
        hook = pulumi.ResourceHook(f"{name} is adopted as it is", refuse, options)
        return first_asked(hook, around or pulumi.ResourceHookBinding())

    def end(self, machines: Iterable[pulumi.Resource]) -> None:
        """End a preview with everything that was refused, as soon as it has seen all machines."""

        def look(_: object) -> None:
            if self._refused:
                raise self._error(self._refused)

        if pulumi.runtime.is_dry_run():
            pulumi.Output.all(*(machine.urn for machine in machines)).apply(look)

    @staticmethod
    def _error(found: Iterable[str]) -> pulumi.RunError:
        lines = (f"  {line}" for line in dict.fromkeys(found))
        return pulumi.RunError("\n".join(["machines are adopted as they are, and these would be changed", *lines]))


def refused(
    name: str, place: Path, args: pulumi.ResourceHookArgs, keys: Mapping[str, Path], unnoticed: Collection[str]
) -> Iterator[Finding]:
    """Yield everything that would change what is adopted; the arguments are those of ``Adoption.gates``."""
    for path, has, wanted in differences(args.old_inputs, args.new_inputs):
        if path[0] not in unnoticed:
            key = _key(".".join(path), keys)
            within = () if key[:1] == ("platform",) else place
            what = f" as {'.'.join(path)}" if key in {("adopt",), ("image",)} else ""
            message = f"is not what {name} has{what}: {_shown(has)}"
            cure = "write what it has; once it is adopted, take `adopt` out to change it"
            yield Finding.at((*within, *key), _shown(wanted), message, cure)


def first_asked(hook: pulumi.ResourceHook, gates: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
    """Return the gates around a change of a machine, with ``hook`` before the first."""
    return pulumi.ResourceHookBinding(
        before_update=[hook, *(gates.before_update or ())], after_update=gates.after_update, on_error=gates.on_error
    )


def differences(old: Any, new: Any, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any, Any]]:
    """Yield what is wanted and is not there, or is there and is missing in a list; nothing, no and 0 are the same."""
    if isinstance(new, Mapping):
        known = old if isinstance(old, Mapping) else {}
        for key, value in new.items():
            if key != _DEFAULTS:
                yield from differences(known.get(key), value, (*path, key))
    elif isinstance(new, list):
        for index, (has, wanted) in enumerate(zip_longest(old if isinstance(old, list) else [], new)):
            yield from differences(has, wanted, (*path, str(index)))
    elif (old or None) != (new or None):
        yield path, old, new


def _has(inputs: Any, path: str) -> bool:
    """Whether there is something at a path such as ``networks[0].port``."""
    for step in re.findall(r"\w+", path):
        if isinstance(inputs, list):
            inputs = inputs[int(step)] if int(step) < len(inputs) else None
        else:
            inputs = inputs.get(step) if isinstance(inputs, Mapping) else None
    return inputs is not None


def _key(path: str, keys: Mapping[str, Path]) -> Path:
    """Return the place of the longest beginning that has one."""
    known = [each for each in keys if f"{path}.".startswith(f"{each}.")]
    return keys[max(known, key=len)] if known else ("adopt",)


def _shown(value: Any) -> object:
    """Return a value as a message has it."""
    if isinstance(value, float):  # numbers travel as such
        return int(value) if value.is_integer() else value
    return value if value and isinstance(value, str | int) else "something else" if value else "nothing"
