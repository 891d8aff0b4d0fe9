"""Changes of the kubelet's settings that affect running pods.

A restarted kubelet admits its running pods again, and stops those that it rejects (``HandlePodAdditions`` and
lifecycle/predicate.go in Kubernetes).
"""

import re
from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.pod_impact.model import ConfigPair, PodImpact, as_list
from talos_stacks.machinery import Configuration

_KUBELET = ("machine", "kubelet")
_CLUSTER_DNS = (*_KUBELET, "clusterDNS")
_DEFAULT_MAX_PODS = "110"
_NO_LONGER_FIT = "so the restarted kubelet stops the pods that no longer fit, whatever their disruption budgets"
_THRESHOLDS = {
    "systemReserved": f"reserves more, {_NO_LONGER_FIT}",
    "kubeReserved": f"reserves more, {_NO_LONGER_FIT}",
    "evictionHard": "has a higher threshold, so the kubelet evicts pods earlier, whatever their disruption budgets",
    "evictionSoft": "has a higher threshold, so the kubelet evicts pods earlier, whatever their disruption budgets",
}
"""The maps in which a higher amount leaves less for pods."""
_POLICIES = ("cpuManagerPolicy", "memoryManagerPolicy", "topologyManagerPolicy")
_AMOUNT = re.compile(r"([0-9]+(?:\.[0-9]+)?)(%|m|[kMGT]|[KMGT]i|)")
_FACTORS = {
    "%": 1,
    "m": 0.001,
    "": 1,
    **{unit: 1000**power for power, unit in enumerate("kMGT", 1)},
    **{f"{unit}i": 1024**power for power, unit in enumerate("KMGT", 1)},
}


def find_lower_limits(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a limit that leaves less room for pods."""
    hint = "first make sure that the node's pods fit, or drain it"
    field, old, new = _setting(pair, "maxPods")
    if _may_exceed(old or _DEFAULT_MAX_PODS, new or _DEFAULT_MAX_PODS):
        yield pair.impact(field, f"is lower, {_NO_LONGER_FIT}", hint)
    field, old, new = _setting(pair, "podsPerCore")
    if _may_exceed(new, 0) and (not _may_exceed(old, 0) or _may_exceed(old, new)):  # 0 is no limit
        yield pair.impact(field, f"is lower, {_NO_LONGER_FIT}", hint)
    for key, consequence in _THRESHOLDS.items():
        field, old, new = _setting(pair, key)
        before = _amounts(old)
        if any(_may_exceed(amount, before.get(name, 0)) for name, amount in _amounts(new).items()):
            yield pair.impact(field, consequence, hint)


def find_new_policies(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a change of the rules by which the kubelet admits pods."""
    for key in _POLICIES:
        field, old, new = _setting(pair, key)
        if str(old or "none").lower() != str(new or "none").lower():
            consequence = "changes, and the restarted kubelet stops the pods that it cannot admit under the new policy"
            yield pair.impact(field, consequence, "drain the node first")
    field, old, new = _setting(pair, "allowedUnsafeSysctls")
    if _entries(old) - _entries(new):
        consequence = "loses an entry, so the restarted kubelet stops the pods that set such a sysctl"
        yield pair.impact(field, consequence, "first make sure that no pod sets it")


def find_new_cluster_dns(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a DNS server that new pods no longer get. A pod's resolv.conf is written once."""
    field, old, new = _setting(pair, "clusterDNS")
    own = pair.values(*_CLUSTER_DNS)
    before, after = _entries(old or own[0]), _entries(new or own[1])
    if before != after and not (before and before < after):
        consequence = (
            "changes, so new pods resolve names only through the new address, and running pods keep the old one"
        )
        hint = "keep both addresses working until all pods are recreated"
        yield pair.impact(field if old != new else _CLUSTER_DNS, consequence, hint)


def _setting(pair: ConfigPair, key: str) -> tuple[Path, Any, Any]:
    """Return the field of a key of the kubelet's config, and its old and new value. Its flag takes precedence."""
    flag = re.sub("[A-Z]+", lambda match: f"-{match[0].lower()}", key)
    fields = (*_KUBELET, "extraArgs", flag), (*_KUBELET, "extraConfig", key)

    def field_in(config: Configuration) -> tuple[str, ...] | None:
        return next((field for field in fields if config.find(*field) is not None), None)

    old, new = field_in(pair.old), field_in(pair.new)
    return new or old or fields[1], pair.old.find(*old) if old else None, pair.new.find(*new) if new else None


def _entries(value: Any) -> set[str]:
    """Read a list, or a flag with commas."""
    return {entry for text in as_list(value) or [value] if text for entry in str(text).split(",")}


def _amounts(value: Any) -> Mapping[str, Any]:
    """Read a map, or a flag such as ``cpu=1,memory=1Gi`` or ``memory.available<1Gi``."""
    if isinstance(value, Mapping):
        return value
    return {name: amount for name, _, amount in (entry.replace("<", "=").partition("=") for entry in _entries(value))}


def _may_exceed(amount: Any, other: Any) -> bool:
    """Compare two quantities. A percentage and a size depend on the node, so either may be the larger one."""
    left, right = (_AMOUNT.fullmatch(str(value or 0)) for value in (amount, other))
    if not left or not right:
        return str(amount) != str(other)
    size, other_size = (float(match[1]) * _FACTORS[match[2]] for match in (left, right))
    return size > other_size or (size > 0 and (left[2] == "%") != (right[2] == "%"))
