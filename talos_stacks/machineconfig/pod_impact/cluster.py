"""Changes of a control plane's config that affect the pods of the whole cluster."""

from collections.abc import Iterator, Mapping
from typing import Any

from talos_stacks.findings import Path
from talos_stacks.machineconfig.pod_impact.model import ConfigPair, PodImpact, as_list
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get

_UNLESS = "unless another control plane node runs it"
_SWITCHES = {
    ("cluster", "coreDNS", "disabled"): (
        "turns CoreDNS off, and pods resolve no names once it is deleted",
        "first run another DNS server at the kubelet's clusterDNS address",
    ),
    ("machine", "controlPlane", "scheduler", "disabled"): (
        f"turns the scheduler off, so new pods stay Pending {_UNLESS}",
        "keep it on at least one",
    ),
    ("machine", "controlPlane", "controllerManager", "disabled"): (
        f"turns the controller manager off, so no pod is replaced {_UNLESS}",
        "keep it on at least one",
    ),
}
_PLUGINS = ("cluster", "apiServer", "admissionControl")
_MANIFESTS = ("cluster", "inlineManifests")
_LEVELS = ("privileged", "baseline", "restricted")
_ENFORCE = "pod-security.kubernetes.io/enforce"
_NOT_RECREATED = "so pods that violate it keep running, but are not recreated after a drain or a rollout"
_DRY_RUN = f"first find them with `kubectl label --dry-run=server --overwrite namespace NAME {_ENFORCE}=LEVEL`"


def find_disabled_components(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a component that pods need, and that is turned off."""
    for field, (consequence, hint) in _SWITCHES.items():
        was_disabled, is_disabled = pair.values(*field)
        if is_disabled and not was_disabled:
            yield pair.impact(field, consequence, hint)


def find_stricter_pod_security(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a stricter default level of Pod Security, or an exemption that ends."""
    (_, old), (field, new) = _pod_security(pair.old), _pod_security(pair.new)
    if _strictness(get(new, "defaults", "enforce")) > _strictness(get(old, "defaults", "enforce")):
        yield pair.impact(field, f"enforces a stricter Pod Security level, {_NOT_RECREATED}", _DRY_RUN)
    elif _exemptions(old) - _exemptions(new) and _strictness(get(new, "defaults", "enforce")):
        yield pair.impact(field, f"ends an exemption from Pod Security, {_NOT_RECREATED}", _DRY_RUN)


def find_stricter_namespaces(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a Namespace of a manifest whose Pod Security level gets stricter, as with a chart's ``podSecurity``."""
    old, new = (
        {str(get(item, "contents")): index for index, item in enumerate(as_list(manifests))}
        for manifests in pair.values(*_MANIFESTS)
    )
    if not any(_ENFORCE in text for text in old.keys() ^ new.keys()):
        return
    default = get(_pod_security(pair.new)[1], "defaults", "enforce")
    before = {name: level for text in old.keys() - new.keys() for name, level in _namespaces(text)}
    for text, index in new.items():
        for name, level in () if text in old else _namespaces(text):
            if name in before and _strictness(level or default) > _strictness(before[name] or default):
                consequence = f"gives a Namespace a stricter Pod Security level, {_NOT_RECREATED}"
                yield pair.impact((*_MANIFESTS, index), consequence, _DRY_RUN)


def _pod_security(config: Configuration) -> tuple[Path, Any]:
    """Return the field and the configuration of the admission plugin. Without one, it enforces nothing by default."""
    for index, plugin in enumerate(as_list(config.find(*_PLUGINS))):
        if get(plugin, "name") == "PodSecurity":
            return (*_PLUGINS, index, "configuration"), get(plugin, "configuration")
    return _PLUGINS, None


def _strictness(level: object) -> int:
    return _LEVELS.index(level) if level in _LEVELS else 0


def _exemptions(configuration: Any) -> set[tuple[str, str]]:
    exemptions = get(configuration, "exemptions")
    lists = exemptions.items() if isinstance(exemptions, Mapping) else ()
    return {(kind, str(name)) for kind, names in lists for name in as_list(names)}


def _namespaces(manifest: str) -> Iterator[tuple[str, Any]]:
    """Yield the name and the enforced level of each Namespace."""
    from talos_stacks.clients.talos.manifests import parse_objects  # imports the slow Talos client

    for item in parse_objects(manifest) or ():
        if get(item, "kind") == "Namespace":
            yield str(get(item, "metadata", "name")), get(item, "metadata", "labels", _ENFORCE)
