"""Validate the documents that divide a node's CPUs and memory, and the kubelet settings that conflict with them."""

import re
from collections.abc import Callable, Iterator
from typing import Any

from talos_stacks.machinery.cel.checker import CPU
from talos_stacks.machinery.checks.problems import (
    Problems,
    Values,
    check_hypervisor_name,
    check_match,
    clean_path,
    require_name,
)
from talos_stacks.machinery.checks.volumes import absolute_size
from talos_stacks.machinery.configuration import Configuration
from talos_stacks.machinery.values import get

RESERVED_SLICES = ("shared", "cgroup")
_HIGHEST_CPU = 999
_HOST_ROOTS = ("init", "system", "podruntime", "kubepods", "taloscontainers")
_MEMORY_ROOTS = ("kubepods", "taloscontainers", "virtualMachines")
_PAGE_SIZE = 4096
_SCALING_FIELDS = frozenset(("governor", "energyPerformancePreference", "minFrequencyKhz", "maxFrequencyKhz"))

_WORKLOAD_CGROUPS = ("/taloscontainers", "/virtualmachines.partition")
_EXTENSIONS_CGROUP = "/system/extensions"
# The kubelet flags that would override what Talos derives from a limit for the pods.
_MEMORY_FLAGS = (
    "cgroup-driver cgroup-root cgroups-per-qos enforce-node-allocatable eviction-hard kube-reserved "
    "kube-reserved-cgroup memory-manager-policy reserved-memory system-reserved system-reserved-cgroup"
)
_CPU_FLAGS = ("reserved-cpus", "system-reserved-cgroup", "kube-reserved-cgroup")
_CPU_FIELDS = ("reservedSystemCPUs", "systemReservedCgroup", "kubeReservedCgroup")


def ids_of(text: str, highest: int = _HIGHEST_CPU) -> frozenset[int]:
    """Return the numbers in a list such as ``0-3,8``. The result is empty if the list is invalid."""
    ids: set[int] = set()
    for part in text.split(","):
        match = re.fullmatch(r"\+?0*([0-9]{1,5})(?:-\+?0*([0-9]{1,5}))?", part)
        if not match or not int(match[1]) <= int(match[2] or match[1]) <= highest:
            return frozenset()
        ids.update(range(int(match[1]), int(match[2] or match[1]) + 1))
    return frozenset(ids)


def check_id_list(values: Values, key: str, problems: Problems, highest: int = _HIGHEST_CPU) -> frozenset[int]:
    """Require a list of CPUs or NUMA nodes, and return its numbers."""
    ids = ids_of(values.get(key, ""), highest)
    if not ids:
        problems.error(key, f"must be a list such as 0-3,8, of numbers up to {highest}", value=values.get(key, ""))
    return ids


def _check_cpu_partition(values: Values, problems: Problems) -> None:
    names = [name for name in (*_HOST_ROOTS, "virtualMachines") if name in values]
    if not names:
        problems.error("", f"set at least one of {', '.join(_HOST_ROOTS)}, virtualMachines")
    roots = {name: check_id_list(values[name], "cpus", problems.nested(name)) for name in names}
    free = roots.get("virtualMachines", frozenset())
    taken = [*RESERVED_SLICES]
    for index, spec in enumerate(get(values, "virtualMachines", "slices") or ()):
        own = problems.nested(f"virtualMachines.slices[{index}]")
        check_hypervisor_name(spec, "name", own)
        if spec.get("name", "") in taken:
            own.error("name", "is reserved, or used twice", value=spec.get("name", ""))
        taken.append(spec.get("name", ""))
        cpus = check_id_list(spec, "cpus", own)
        if not cpus <= free:
            own.error("cpus", "must be within virtualMachines.cpus, and must not overlap another slice")
        free -= cpus
        sharing = [name for name in _HOST_ROOTS if name not in roots or roots[name] & cpus]
        if spec.get("exclusive") and sharing:
            own.error("exclusive", f"requires that these have other CPUs: {', '.join(sharing)}")


def _check_cpu_scaling(values: Values, problems: Problems) -> None:
    require_name(values, problems)
    check_match(get(values, "selector", "match"), "selector.match", CPU, problems)
    for key in ("governor", "energyPerformancePreference"):
        if re.search("[/\n ]", values.get(key, "")):
            problems.error(key, "must have no slash, space or line break", value=values[key])
    if values.get("minFrequencyKhz", 0) > values.get("maxFrequencyKhz", 0) > 0:
        problems.error("minFrequencyKhz", "is greater than maxFrequencyKhz")
    if _SCALING_FIELDS.isdisjoint(values):
        problems.warn("", "this document sets nothing, so it has no effect")


def check_positive_size(values: Values, key: str, problems: Problems) -> None:
    """Require a size in bytes that is greater than zero."""
    text = values.get(key, "")
    if text.startswith("-") or not absolute_size(text):
        problems.error(key, "must be a size greater than 0")


def _check_workload_resources(values: Values, problems: Problems) -> None:
    if get(values, "reserved", "memory"):
        check_positive_size(values["reserved"], "memory", problems.nested("reserved"))
    total = 0
    for root in (root for root in _MEMORY_ROOTS if root in values):
        limit = get(values, root, "memory", "limit") or ""
        if "%" in limit:
            percent = int(float(limit[:-1]))
            total += percent
            if percent <= 0 or "." in limit:
                problems.error(f"{root}.memory.limit", "must be a whole percentage greater than 0")
        elif limit.startswith("-") or not _PAGE_SIZE <= absolute_size(limit) < 2**63 - _PAGE_SIZE:
            problems.error(f"{root}.memory.limit", "must be a percentage, or a size from 4KiB and below 8EiB")
    if total > 100:
        problems.error("", f"the memory limits add up to {total}%, more than 100%")


def check_scaling_conflicts(configuration: Configuration, problems: Problems) -> None:
    """Reject CPU frequency scaling that is configured both in a document and through sysfs."""
    for document in configuration.of_kind("CPUScalingConfig")[:1]:
        for key in configuration.find("machine", "sysfs") or ():
            if key.startswith("devices.system.cpu.") and ".cpufreq." in key:
                problems.for_document(document.title).error("", "is also set through sysfs; remove it", value=key)


class _Kubelet:
    """A kubelet's config fields and flags. A flag overrides the field that it corresponds to."""

    def __init__(self, configuration: Configuration, problems: Problems) -> None:
        settings = configuration.find("machine", "kubelet") or {}
        self.config: Values = settings.get("extraConfig") or {}
        self.flags: dict[str, list[str]] = {}
        for flag, value in sorted((settings.get("extraArgs") or {}).items()):
            self.flags.setdefault(flag.replace("_", "-"), []).extend(value if isinstance(value, list) else [value])
        if configuration.of_kind("KubeletConfig"):
            self._problems, self._parent, self._config_key = problems.for_document("KubeletConfig"), "", "config"
        else:
            self._problems, self._parent, self._config_key = problems, "machine.kubelet.", "extraConfig"

    def reject_flag(self, flag: str, message: str) -> None:
        self._problems.error(f"{self._parent}extraArgs:", f"{flag} {message}")

    def reject_field(self, field: str, message: str) -> None:
        self._problems.error(f"{self._parent}{self._config_key}.{field}", message)

    def flag_items(self, flag: str) -> list[str]:
        return [item.strip() for value in self.flags[flag] for item in value.split(",")]

    @property
    def enforced(self) -> list[Any]:
        """The entries of ``enforceNodeAllocatable``."""
        if "enforce-node-allocatable" in self.flags:
            return self.flag_items("enforce-node-allocatable")
        entries = self.config.get("enforceNodeAllocatable", ["pods"])
        return entries if isinstance(entries, list) else []

    def cgroup_of(self, owner: str) -> str:
        """Return the cgroup of the reservation for "system" or "kube"."""
        names = self.flags.get(f"{owner}-reserved-cgroup") or [self.config.get(f"{owner}ReservedCgroup", "")]
        return clean_path(f"/{names[-1]}")

    def reserves_memory(self, owner: str) -> bool:
        """Return whether the reservation for "system" or "kube" has memory. Talos's default for "system" does."""
        if f"{owner}-reserved" in self.flags:
            return any(item.partition("=")[0].strip() == "memory" for item in self.flag_items(f"{owner}-reserved"))
        reserved = self.config.get(f"{owner}Reserved")
        return "memory" in reserved if isinstance(reserved, dict) and reserved else owner == "system"


def check_kubelet_conflicts(configuration: Configuration, problems: Problems) -> None:
    """Reject the kubelet settings that would undo the limits of Talos's own cgroups."""
    if not configuration.complete or configuration.find("cluster", "network") is None:
        return
    kubelet = _Kubelet(configuration, problems)
    resources = next((document.values for document in configuration.of_kind("WorkloadResourceConfig")), None)
    for owner in ("system", "kube"):
        if _limits_talos_cgroup(kubelet, owner, has_document=resources is not None):
            message = f"cannot apply {owner}-reserved to {kubelet.cgroup_of(owner)}, a cgroup that Talos manages"
            kubelet.reject_field("enforceNodeAllocatable", message)
    limited = [root for root in _MEMORY_ROOTS if get(resources, root, "memory", "limit")]
    if limited and "config-dir" in kubelet.flags:
        kubelet.reject_flag("config-dir", "conflicts with the memory limits in the WorkloadResourceConfig")
    if "kubepods" in limited:
        _check_pod_memory(kubelet)
    if any("kubepods" in document.values for document in configuration.of_kind("CPUPartitionConfig")):
        _check_pod_cpus(kubelet)


def _limits_talos_cgroup(kubelet: _Kubelet, owner: str, *, has_document: bool) -> bool:
    cgroup, is_enforced = kubelet.cgroup_of(owner), f"{owner}-reserved" in kubelet.enforced
    if not has_document:
        return is_enforced and cgroup in _WORKLOAD_CGROUPS and kubelet.reserves_memory(owner)
    is_enforced = is_enforced or f"{owner}-reserved-compressible" in kubelet.enforced
    return is_enforced and cgroup in (*_WORKLOAD_CGROUPS, _EXTENSIONS_CGROUP)


def _check_pod_memory(kubelet: _Kubelet) -> None:
    message = "conflicts with kubepods.memory.limit in the WorkloadResourceConfig"
    for flag in _MEMORY_FLAGS.split():
        if flag in kubelet.flags:
            kubelet.reject_flag(flag, message)
    for field in _pod_memory_conflicts(kubelet):
        kubelet.reject_field(field, message)


def _pod_memory_conflicts(kubelet: _Kubelet) -> Iterator[str]:
    config = kubelet.config
    for field in ("systemReserved", "kubeReserved"):
        if isinstance(config.get(field), dict) and "memory" in config[field]:
            yield f"{field}.memory"
    if config.get("cgroupsPerQOS") is False:
        yield "cgroupsPerQOS"
    if isinstance(config.get("cgroupDriver"), str) and config["cgroupDriver"] != "cgroupfs":
        yield "cgroupDriver"
    if config.get("memoryManagerPolicy") == "Static":
        yield "memoryManagerPolicy"
    if "pods" not in kubelet.enforced or "system-reserved" in kubelet.enforced:
        yield "enforceNodeAllocatable"
    if "kube-reserved" in kubelet.enforced and kubelet.cgroup_of("kube") == "/kubepods":
        yield "kubeReservedCgroup"


def _check_pod_cpus(kubelet: _Kubelet) -> None:
    message = "conflicts with kubepods.cpus in the CPUPartitionConfig"
    for flag in _CPU_FLAGS:
        if flag in kubelet.flags:
            kubelet.reject_flag(flag, message)
    for field in _CPU_FIELDS:
        if field in kubelet.config:
            kubelet.reject_field(field, message)
    if any(policy != "static" for policy in kubelet.flags.get("cpu-manager-policy", ())):
        kubelet.reject_flag("cpu-manager-policy", f"{message}, which requires static")
    if kubelet.config.get("cpuManagerPolicy", "static") != "static":
        kubelet.reject_field("cpuManagerPolicy", f"{message}, which requires static")


CHECKS: dict[str, Callable[[Values, Problems], None]] = {
    "CPUPartitionConfig": _check_cpu_partition,
    "CPUScalingConfig": _check_cpu_scaling,
    "WorkloadResourceConfig": _check_workload_resources,
}
