"""How Terraform's plugin SDK plans a change, and what Pulumi's Terraform bridge does to a resource's inputs.

The source is pkg/tfbridge/schema.go in pulumi-terraform-bridge. A path here has no list indexes: ``disks.speed``.
"""

import copy
import re
from collections.abc import Collection, Iterable, Mapping

from talos_stacks.simulator.fake_providers.schema import ListOf, ObjectOf, Property, Type
from talos_stacks.simulator.fake_providers.values import Properties, Value

_DEFAULTS = "__defaults"
"""The key under which each object lists the inputs that the bridge added."""


def with_scalar_defaults(value: Value, defaults: Mapping[str, Value], prefix: str = "") -> Value:
    """Return a configuration or a state in which each missing string, number and boolean has its default."""
    if isinstance(value, list):
        return [with_scalar_defaults(item, defaults, prefix) for item in value]
    if not isinstance(value, dict):
        return value
    own = {path.removeprefix(prefix): default for path, default in defaults.items() if path.startswith(prefix)}
    scalars = {name: default for name, default in own.items() if "." not in name and isinstance(default, str | int)}
    return scalars | {name: with_scalar_defaults(item, defaults, f"{prefix}{name}.") for name, item in value.items()}


def with_computed(config: Value, state: Value, computed: Collection[str], prefix: str = "") -> Value:
    """Return a configuration with the state's value for each computed attribute that it does not set.

    The items of a list are matched by position. A path in ``computed`` has no list indexes: ``disks.fileFormat``.
    """
    if isinstance(config, list) and isinstance(state, list):
        pairs = zip(config, [*state, *[None] * len(config)], strict=False)
        return [with_computed(item, stored, computed, prefix) for item, stored in pairs]
    if not isinstance(config, dict) or not isinstance(state, dict):
        return config
    kept = {name: value for name, value in state.items() if prefix + name in computed and value is not None}
    return kept | {
        name: with_computed(value, state.get(name), computed, f"{prefix}{name}.") for name, value in config.items()
    }


def with_ignored(config: Properties, state: Properties, ignored: Iterable[str]) -> Properties:
    """Return a configuration with the state's value at each ignored path, such as ``disks[0].speed``.

    The bridge drops these attributes from the diff, and knows no wildcards (``computeIgnoreChanges`` in diff.go).
    """
    for path in ignored:
        if "*" not in path:
            steps = [int(step) if step.isdigit() else step for step in re.findall(r"\w+", path)]
            config = _with_stored_value(config, state, steps)
    return config


def _with_stored_value(config: Value, state: Value, steps: list[str | int]) -> Value:
    if not steps:
        return state
    step, rest = steps[0], steps[1:]
    if isinstance(step, int) and isinstance(config, list) and step < len(config):
        stored = state[step] if isinstance(state, list) and step < len(state) else None
        return [*config[:step], _with_stored_value(config[step], stored, rest), *config[step + 1 :]]
    if isinstance(step, str) and isinstance(config, dict):
        value = _with_stored_value(config.get(step), state.get(step) if isinstance(state, dict) else None, rest)
        return {name: item for name, item in {**config, step: value}.items() if item is not None}
    return config


def with_stored_zeros(planned: Value, state: Value) -> Value:
    """Return a plan that equals the state wherever neither has a value. To the SDK, zero and missing are alike."""
    if isinstance(planned, list) and isinstance(state, list) and planned:
        return [*map(with_stored_zeros, planned, state, strict=False), *planned[len(state) :]]
    if not isinstance(planned, dict) or not isinstance(state, dict):
        return state if not planned and not state else planned
    zeros = {name: value for name, value in state.items() if not value}
    return zeros | {
        name: with_stored_zeros(value, state.get(name)) for name, value in planned.items() if name in state or value
    }


def with_defaults(
    declared: Mapping[str, Property], defaults: Mapping[str, Value], old: Properties, new: Properties, prefix: str = ""
) -> Properties:
    """Return the result of Check, as ``applyDefaults`` does. An input that was a default before keeps its old value."""
    result = {
        name: _value_with_defaults(declared[name].type, defaults, old.get(name), value, f"{prefix}{name}.")
        for name, value in new.items()
        if name in declared and value is not None
    }
    added = sorted(name for name in declared if prefix + name in defaults and name not in result)
    for name in added:
        if name in old and name in old.get(_DEFAULTS, [name]):
            result[name] = _value_with_defaults(declared[name].type, defaults, {}, old[name], f"{prefix}{name}.")
        else:
            result[name] = copy.deepcopy(defaults[prefix + name])
    return {**result, _DEFAULTS: added}


def _value_with_defaults(declared: Type, defaults: Mapping[str, Value], old: Value, new: Value, prefix: str) -> Value:
    if isinstance(declared, ObjectOf) and isinstance(new, dict):
        return with_defaults(declared.properties, defaults, old if isinstance(old, dict) else {}, new, prefix)
    if isinstance(declared, ListOf) and isinstance(new, list):
        olds = [*(old if isinstance(old, list) else ()), *[None] * len(new)]
        return [_value_with_defaults(declared.item, defaults, *pair, prefix) for pair in zip(olds, new, strict=False)]
    return new


def without_marks(value: Value) -> Value:
    """Return a value without the lists of added inputs."""
    if isinstance(value, dict):
        return {key: without_marks(item) for key, item in value.items() if key != _DEFAULTS}
    return [without_marks(item) for item in value] if isinstance(value, list) else value


def refreshed_inputs(inputs: Value, state: Value) -> Value:
    """Return the inputs after a refresh, as ``extractInputs`` does: each takes its value from the state, if it can."""
    if isinstance(inputs, list) and isinstance(state, list):
        return [refreshed_inputs(*pair) for pair in zip(inputs, state, strict=False)]
    if not isinstance(inputs, dict) or not isinstance(state, dict):
        return state
    # A real state has every attribute, and a fake one may leave out those without a value.
    result = {
        name: refreshed_inputs(value, state[name]) if name in state else None if value else value
        for name, value in inputs.items()
        if name != _DEFAULTS
    }
    unchanged = [name for name in inputs.get(_DEFAULTS, ()) if without_marks(inputs.get(name)) == result.get(name)]
    return {**result, _DEFAULTS: unchanged} if unchanged else result


def imported_inputs(
    declared: Mapping[str, Property], defaults: Mapping[str, Value], state: Properties, prefix: str = ""
) -> Properties:
    """Return the inputs after an import, as ``extractSchemaInputs`` does: those that differ from their defaults."""
    result: Properties = {}
    for name in declared.keys() & state.keys():
        path = prefix + name
        value = _imported_value(declared[name].type, defaults, state[name], f"{path}.")
        if path not in defaults:
            is_default = not value or value == {_DEFAULTS: []}
        else:  # The default of a block never compares equal.
            is_default = value == defaults[path] and not isinstance(value, dict | list | None)
        if declared[name].required or not is_default:
            result[name] = value
    return {**result, _DEFAULTS: []}


def _imported_value(declared: Type, defaults: Mapping[str, Value], value: Value, prefix: str) -> Value:
    if isinstance(declared, ObjectOf) and isinstance(value, dict):
        return imported_inputs(declared.properties, defaults, value, prefix)
    if isinstance(declared, ListOf) and isinstance(value, list):
        return [_imported_value(declared.item, defaults, item, prefix) for item in value]
    return value
