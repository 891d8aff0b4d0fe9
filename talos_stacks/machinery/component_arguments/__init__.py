"""The flags, feature gates and admission plugins of each version of the Kubernetes components, etcd and Flannel.

A table maps each name to the minor versions in which its entry changes. The entry of a flag is its value type: `bool`,
`int`, `float`, `duration` or `other`. That of a feature gate is the value that it is locked to, or "". null marks a
removal.
"""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache
from pkgutil import get_data
from typing import Any

from talos_stacks.machinery.releases.versions import Contract, Version, parse_tag, read_contract

FLAG, GATE, PLUGIN = "flag", "feature gate", "admission plugin"
_STANDALONE = ("etcd", "flannel")
"""The components that are not part of Kubernetes. They parse flags with Go's own package."""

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

_FIRST_TABLE = Contract(1, 29)
# The generated tables start with 1.29. Source: pkg/features/kube_features.go of k8s.io/kubernetes and k8s.io/apiserver.
_GATES_BEFORE_TABLES = """
    CSIMigrationvSphere CronJobTimeZone DownwardAPIHugePages GRPCContainerProbe JobMutableNodeSchedulingDirectives
    JobTrackingWithFinalizers LegacyServiceAccountTokenNoAutoGeneration MultiCIDRRangeAllocator OpenAPIV3
    ProbeTerminationGracePeriod RetroactiveDefaultStorageClass SeccompDefault TopologyManager"""
_RESOURCES: Mapping[int, tuple[str, ...]] = {
    29: ("networking.k8s.io/v1alpha1/clustercidrs",),
    32: ("resource.k8s.io/v1alpha3/podschedulingcontexts",),
    37: ("scheduling.k8s.io/v1alpha2/podgroups", "scheduling.k8s.io/v1alpha2/workloads"),
}


@dataclass(frozen=True)
class Table:
    """The names of one kind that a component has."""

    releases: Mapping[Contract, Version]
    """The release that was read for each minor version, oldest first."""
    histories: Mapping[str, Mapping[str, str | None]]

    def closest(self, minor: Contract) -> Contract:
        """Return the minor version itself if the table covers it, or else the closest one that it covers."""
        return minor if minor in self.releases else min(max(minor, min(self.releases)), max(self.releases))

    def entry(self, name: str, minor: Contract) -> str | None:
        """Return the entry of a name in the closest minor version, or None if that version lacks the name."""
        minor = self.closest(minor)
        return next((entry for since, entry in reversed(self._changes(name)) if since <= minor), None)

    def names(self, minor: Contract) -> list[str]:
        """Return all names of the closest minor version."""
        return [name for name in self.histories if self.entry(name, minor) is not None]

    def removed_in(self, name: str, minor: Contract) -> Contract | None:
        """Return the version that removed a name, if ``minor`` no longer has it."""
        past = [change for change in self._changes(name) if change[0] <= minor]
        return past[-1][0] if past and past[-1][1] is None else None

    def added_after(self, name: str, minor: Contract) -> Contract | None:
        """Return the version after ``minor`` that adds a name which ``minor`` lacks."""
        return next((since for since, _ in self._changes(name) if since > minor), None)

    def _changes(self, name: str) -> list[tuple[Contract, str | None]]:
        history = self.histories.get(name, {})
        return [(since, entry) for text, entry in history.items() if (since := read_contract(text))]


@cache
def table_of(component: str, kind: str) -> Table:
    """Return a component's table of flags, feature gates or admission plugins."""
    project = _load(component if component in _STANDALONE else "kubernetes")
    releases = {release.contract: release for release in map(parse_tag, project["releases"]) if release}
    return Table(releases, project.get(component if kind == FLAG else kind, {}))


@cache
def _load(project: str) -> Mapping[str, Any]:
    tables: Mapping[str, Any] = json.loads(get_data(__package__, f"{project}.json") or b"")
    return tables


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
    return name if component in _STANDALONE else name.replace("_", "-")


def _items(value: object) -> list[str]:
    """Split a comma-separated value. A list repeats the flag."""
    text = ",".join(map(str, value)) if isinstance(value, list) else str(value or "")
    return [item.strip() for item in text.split(",") if item.strip()]


def _gate(component: str, name: str, flag: str, value: str, is_emulated: bool) -> Iterator[Setting]:
    if name not in _GATE_GROUPS:
        yield Setting(component, GATE, name, flag, _BOOLEANS.get(value, ""), is_emulated)


def removed_in(component: str, kind: str, name: str, target: Contract) -> Contract | None:
    """Return the version, up to ``target``, that removed a `flag`, `feature gate` or `admission plugin`."""
    if kind == GATE and name in _GATES_BEFORE_TABLES.split() and target >= _FIRST_TABLE:
        return _FIRST_TABLE
    return table_of(component, kind).removed_in(name, target)


def resources_removed_by(target: Contract) -> tuple[str, ...]:
    """Return the resources, as GROUP/VERSION/PLURAL, that the previous minor version stores and this one drops."""
    return _RESOURCES.get(target.minor, ())
