"""Split a component's arguments into the flags, feature gates and admission plugins that they name."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery.component_arguments.tables import FLAG, GATE, PLUGIN, STANDALONE, table_of
from talos_stacks.machinery.releases.versions import Contract

_GATE_GROUPS = ("AllAlpha", "AllBeta")
_GATE_PREFIX = "kube:"
_PREFIXED = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
"""The components that accept a prefix before a gate's name."""
_EMULATION = ("emulated-version", "min-compatibility-version")
"""Flags that change which gates are locked."""
_PLUGIN_FLAGS = ("enable-admission-plugins", "disable-admission-plugins")
_BOOLEANS = {
    **dict.fromkeys(("1", "t", "T", "true", "True", "TRUE"), "true"),
    **dict.fromkeys(("0", "f", "F", "false", "False", "FALSE"), "false"),
}
"""The spellings of Go's strconv.ParseBool."""


@dataclass(frozen=True)
class Setting:
    """A flag, feature gate or admission plugin, named as the component looks it up."""

    component: str
    kind: str
    name: str
    flag: str = ""
    """The key in extraArgs that holds it. Empty for a gate in the component's config file."""
    value: str | None = None
    """A gate's value: "true", "false", or "" if it is neither. None for other kinds."""
    is_emulated: bool = False
    """Whether the component emulates another version."""

    def conflicting_lock(self, minor: Contract) -> str:
        """Return the value that a version locks this gate to, if it is set to the other one."""
        if not self.value or self.is_emulated:
            return ""
        lock = table_of(self.component, self.kind).entry(self.name, minor)
        return lock if lock and lock != self.value else ""


def settings_of(component: str, extra_args: Mapping[str, Any], config: Any = None) -> Iterator[Setting]:
    """Yield the settings in a component's extraArgs, and the feature gates in its config file."""
    names = {flag: _flag_name(component, flag) for flag in extra_args}
    is_emulated = any(name in _EMULATION for name in names.values())
    for flag, name in names.items():
        yield Setting(component, FLAG, name, flag)
        for item in _items(extra_args[flag]):
            if name == "feature-gates":
                gate, _, value = item.removeprefix(_GATE_PREFIX if component in _PREFIXED else "").partition("=")
                yield from _gate(component, gate.strip(), flag, value.strip(), is_emulated)
            elif name in _PLUGIN_FLAGS and component == "kube-apiserver":
                yield Setting(component, PLUGIN, item, flag)
    gates = config.get("featureGates") if isinstance(config, Mapping) else None
    for gate, enabled in gates.items() if isinstance(gates, Mapping) else ():
        yield from _gate(component, str(gate), "", str(enabled), is_emulated)


def _flag_name(component: str, flag: object) -> str:
    name = str(flag).partition("=")[0]
    return name if component in STANDALONE else name.replace("_", "-")


def _items(value: object) -> list[str]:
    """Split a comma-separated value. A list repeats the flag."""
    text = ",".join(map(str, value)) if isinstance(value, list) else str(value or "")
    return [item.strip() for item in text.split(",") if item.strip()]


def _gate(component: str, name: str, flag: str, value: str, is_emulated: bool) -> Iterator[Setting]:
    if name not in _GATE_GROUPS:
        yield Setting(component, GATE, name, flag, _BOOLEANS.get(value, ""), is_emulated)
