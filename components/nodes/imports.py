"""Import existing machines and volumes into the stack without changing them."""

import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from typing import Any

import pulumi

from talos_stacks.core import tokens
from talos_stacks.findings import NOTHING, Finding, Path
from talos_stacks.state import Resource, StateIndex, StateResource

from .hooks import Rejections, changed_inputs

_DEVICE_INPUTS = ("interface", "device", "mapping", "id", "bridge", "vlanId", "macAddress", "datastoreId")
"""The inputs that tell a reader which device is meant."""


class ResourceImporter:
    """Imports resources that have ``adopt`` in the stack file, and rejects changes to them while that key is set."""

    def __init__(self, state: Sequence[Resource]) -> None:
        self._state = StateIndex(state)
        self._rejections = Rejections("imported machines must not change, but the stack file differs:")

    def options(
        self, kind: str, name: str, import_id: str | None, unreadable: Sequence[str] = ()
    ) -> pulumi.ResourceOptions:
        """Return the options that import a resource if it has an ``import_id`` and is not in the state yet.

        For a resource in the state, Pulumi would treat a differently formatted ID as another resource and delete the
        first. ``unreadable`` lists inputs that the provider cannot read back. They would always differ, so they stay
        ignored after the import.
        """
        if resource := self._state.recorded(kind).get(name):
            inputs = resource.inputs
            ignored = [path for path in unreadable if not _has_value(inputs, path)]
            is_importing = import_id is not None and is_import_unfinished(resource, self._state)
            return pulumi.ResourceOptions(ignore_changes=ignored, protect=is_importing or None)
        if import_id is None:
            return pulumi.ResourceOptions()
        # Protection prevents a replacement, whatever differences the provider finds.
        return pulumi.ResourceOptions(import_=import_id, protect=True, ignore_changes=list(unreadable))

    def hooks(
        self,
        name: str,
        location: Path,
        keys: Mapping[str, Path],
        harmless: Collection[str],
        other_hooks: pulumi.ResourceHookBinding | None = None,
    ) -> pulumi.ResourceHookBinding:
        """Return hooks that reject any update of an imported resource, in previews too.

        Args:
            name: The resource's name.
            location: The resource's location in the stack file.
            keys: The stack file key of each input, relative to ``location`` unless it starts with ``platform``.
            harmless: The inputs that may change, because they do not affect the running machine.
            other_hooks: The hooks that the resource has in any case.
        """

        async def reject_changes(args: pulumi.ResourceHookArgs) -> None:
            self._rejections.reject(map(str, check_unchanged(name, location, args, keys, harmless)))

        options = pulumi.ResourceHookOptions(on_dry_run=True)
        hook = pulumi.ResourceHook(f"import check for {name}", reject_changes, options)
        return prepend_hook(hook, other_hooks or pulumi.ResourceHookBinding())

    def reject(self, differences: Iterable[Finding]) -> None:
        """Reject differences that the provider is not asked about."""
        self._rejections.reject(map(str, differences))

    def fail_preview_on_changes(self, machines: Iterable[pulumi.Resource]) -> None:
        self._rejections.fail_preview(machines)


def is_import_unfinished(resource: StateResource, state: StateIndex) -> bool:
    """An import that was rejected or interrupted keeps its protection until the cluster is in the state."""
    return resource.is_protected and not state.only(tokens.KUBECONFIG)


def check_unchanged(
    name: str, location: Path, args: pulumi.ResourceHookArgs, keys: Mapping[str, Path], harmless: Collection[str]
) -> Iterator[Finding]:
    """Yield an error for each change to an imported resource. ``ResourceImporter.hooks`` describes the arguments."""
    for path, old_input, new_value in changed_inputs(args):
        if path[0] not in harmless and ".".join(path) not in harmless:
            # The inputs of an imported resource lack the provider's defaults.
            old_value = _value_at(args.old_outputs, path) if old_input is None else old_input
            key = _stack_file_key(".".join(path), keys)
            base = () if key[:1] == ("platform",) else location
            input_name = "" if ".".join(path) in keys and key != ("image",) else f" for {'.'.join(path)}"
            existing = _format_value(old_value) or ("a different value" if old_value else "no value")
            message = f"does not match {name}, which has {existing}{input_name}"
            shown = _format_value(new_value)
            hint = "use the existing value; to change it, remove `adopt` after the import"
            yield Finding.at((*base, *key), NOTHING if shown in (None, "") else shown, message, hint)


def prepend_hook(hook: pulumi.ResourceHook, hooks: pulumi.ResourceHookBinding) -> pulumi.ResourceHookBinding:
    """Return a machine's hooks with ``hook`` added as the first ``before_update`` hook."""
    return pulumi.ResourceHookBinding.merge(pulumi.ResourceHookBinding(before_update=[hook]), hooks)


def _has_value(inputs: Any, path: str) -> bool:
    """Return whether the inputs have a value at a path such as ``networks[0].port``."""
    return _value_at(inputs, re.findall(r"\w+", path)) is not None


def _value_at(inputs: Any, path: Iterable[str]) -> Any:
    for step in path:
        if isinstance(inputs, list):
            inputs = inputs[int(step)] if int(step) < len(inputs) else None
        else:
            inputs = inputs.get(step) if isinstance(inputs, Mapping) else None
    return inputs


def _stack_file_key(path: str, keys: Mapping[str, Path]) -> Path:
    """Return the stack file key of the longest matching prefix of an input path."""
    prefixes = [prefix for prefix in keys if f"{path}.".startswith(f"{prefix}.")]
    return keys[max(prefixes, key=len)] if prefixes else ("adopt",)


def _format_value(value: Any) -> object:
    """Return a string, a number or a device for an error message, or None for any other input value."""
    if isinstance(value, Mapping):
        parts = (f"{name} {_format_value(value[name])}" for name in _DEVICE_INPUTS if value.get(name))
        return ", ".join(parts) or None
    if isinstance(value, float):  # Pulumi passes every number as a float
        return int(value) if value.is_integer() else value
    return value if isinstance(value, str | int) else None
