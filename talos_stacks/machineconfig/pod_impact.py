"""Find the config changes that stop, evict or strand pods although no node goes down.

``impact`` says what a change does to the node, and this module says what it does to the pods. Each function gets a
node's old and new config, and stays quiet about a change that only gives pods more.

A restarted kubelet admits its running pods again, and stops those that it rejects (``HandlePodAdditions`` and
lifecycle/predicate.go in Kubernetes).

Sources, in the controllers of Talos v1.14.0-rc.1: k8s, network/nftables_chain_config.go, network/etcfile.go,
block/volume_config.go and cri/seccomp_profile_file.go.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, override

from talos_stacks.core.ports import KUBEPRISM_PORT, KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.findings import Path
from talos_stacks.machineconfig.firewall import DEFAULT_ACTION_KIND, NetworkRule, RuleSet, network_span
from talos_stacks.machineconfig.immutable_fields import location_of_change
from talos_stacks.machineconfig.paths import ConfigPath, kind_of, values_by_title
from talos_stacks.machineconfig.version_changes.conditions import MOUNTED_KINDS, NAMESERVERS
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get
from talos_stacks.topology.role import ROLE_ANNOTATION
lazy from talos_stacks.clients.talos.machine_config import parse_objects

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
_ADMISSION_PLUGINS = ("cluster", "apiServer", "admissionControl")
_MANIFESTS = ("cluster", "inlineManifests")
_LEVELS = ("privileged", "baseline", "restricted")
_ENFORCE = "pod-security.kubernetes.io/enforce"
_NOT_RECREATED = "so pods that violate it keep running, but are not recreated after a drain or a rollout"
_DRY_RUN = f"first find them with `kubectl label --dry-run=server --overwrite namespace NAME {_ENFORCE}=LEVEL`"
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
_MANAGER_POLICIES = ("cpuManagerPolicy", "memoryManagerPolicy", "topologyManagerPolicy")
_AMOUNT = re.compile(r"([0-9]+(?:\.[0-9]+)?)(%|m|[kMGT]|[KMGT]i|)")
_FACTORS = {
    "%": 1,
    "m": 0.001,
    "": 1,
    **{unit: 1000**power for power, unit in enumerate("kMGT", 1)},
    **{f"{unit}i": 1024**power for power, unit in enumerate("KMGT", 1)},
}
_SYSTEM_PORTS = frozenset((TALOS_API_PORT, KUBERNETES_API_PORT, 2379, 2380, 10250, 50001))
"""With etcd, the kubelet and trustd. No pod listens on these, and ``firewall-locks-out`` checks who may reach them."""
_EVERYONE = (network_span("0.0.0.0/0"), network_span("::/0"))
_HOST_DNS = ("machine", "features", "hostDNS")
_KUBE_PRISM = ("machine", "features", "kubePrism")
_KUBESPAN = ("machine", "network", "kubespan")
_FLANNEL = "KubeFlannelCNIConfig"
_NETWORK_POLICIES = ("cluster", "network", "cni", "flannel", "kubeNetworkPoliciesEnabled")
_REBOOT = "afterward, run `talos-stacks reboot --all`"
_TAINTS, _LABELS = ("machine", "nodeTaints"), ("machine", "nodeLabels")
_ANNOTATIONS = ("machine", "nodeAnnotations")
_REGISTERED_TAINTS = ("machine", "kubelet", "extraConfig", "registerWithTaints")
_OF_CONTROL_PLANES = (
    "node-role.kubernetes.io/control-plane",
    "node.kubernetes.io/exclude-from-external-load-balancers",
)
"""These follow ``allowSchedulingOnControlPlanes``, which has its own rule, and only some forms spell them out."""
_KUBELET_MOUNTS = ("machine", "kubelet", "extraMounts")
_VOLUMES = "/var/mnt/"
"""Talos itself shows the kubelet what is mounted here (system/services/kubelet.go)."""
_REGISTRIES = ("machine", "registries", "config")
_NO_PULL = "so a pod whose image needs it cannot start, unless the node may use a copy that it has"
_NEEDED_ENTRIES: dict[tuple[str, ...], tuple[tuple[str, ...], str]] = {
    ("machine", "pods"): (("metadata", "name"), "loses a static pod, which stops"),
    ("machine", "seccompProfiles"): (("name",), "loses a profile, so a container that uses it cannot start again"),
    ("machine", "kubelet", "credentialProviderConfig", "providers"): (("name",), f"loses a provider, {_NO_PULL}"),
}
"""The lists whose entries pods can depend on, each with the key that names an entry, and the effect of a removal."""


@dataclass(frozen=True)
class PodImpact:
    """A changed setting, and what happens to pods. The texts never contain a value from a config."""

    location: ConfigPath
    consequence: str
    """Continues the sentence that starts with the location."""
    hint: str

    @override
    def __str__(self) -> str:
        return f"{self.location} {self.consequence}; {self.hint}"


@dataclass(frozen=True)
class ConfigPair:
    """The old and the new config of one node, each in any form."""

    old: Configuration
    new: Configuration

    @property
    def is_controlplane(self) -> bool:
        return bool(self.new.find("machine", "type") != "worker")

    def values(self, *field: str) -> tuple[Any, Any]:
        return self.old.find(*field), self.new.find(*field)

    def maps(self, *field: str) -> tuple[Mapping[str, Any], Mapping[str, Any]]:
        """Return the old and the new value of a field that is a map. A missing one is empty."""
        old, new = self.values(*field)
        return old or {}, new or {}

    def impact(self, field: Path, consequence: str, hint: str) -> PodImpact:
        """Return an impact at the location that has a v1alpha1 field, or that had it."""
        location = location_of_change(field, values_by_title(self.old), values_by_title(self.new))
        return PodImpact(location, consequence, hint)


def as_list(value: Any) -> list[Any]:
    """Return a list from a free-form part of a config, which nothing has validated. Any other value is empty."""
    return value if isinstance(value, list) else []


def _find_disabled_components(pair: ConfigPair) -> Iterator[PodImpact]:
    for field, (consequence, hint) in _SWITCHES.items():
        was_disabled, is_disabled = pair.values(*field)
        if is_disabled and not was_disabled:
            yield pair.impact(field, consequence, hint)


def _find_stricter_pod_security(pair: ConfigPair) -> Iterator[PodImpact]:
    (_, old), (field, new) = _pod_security(pair.old), _pod_security(pair.new)
    if _strictness(get(new, "defaults", "enforce")) > _strictness(get(old, "defaults", "enforce")):
        yield pair.impact(field, f"enforces a stricter Pod Security level, {_NOT_RECREATED}", _DRY_RUN)
    elif _exemptions(old) - _exemptions(new) and _strictness(get(new, "defaults", "enforce")):
        yield pair.impact(field, f"ends an exemption from Pod Security, {_NOT_RECREATED}", _DRY_RUN)


def _find_stricter_namespaces(pair: ConfigPair) -> Iterator[PodImpact]:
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
    for index, plugin in enumerate(as_list(config.find(*_ADMISSION_PLUGINS))):
        if get(plugin, "name") == "PodSecurity":
            return (*_ADMISSION_PLUGINS, index, "configuration"), get(plugin, "configuration")
    return _ADMISSION_PLUGINS, None


def _strictness(level: object) -> int:
    return _LEVELS.index(level) if level in _LEVELS else 0


def _exemptions(configuration: Any) -> set[tuple[str, str]]:
    exemptions = get(configuration, "exemptions")
    lists = exemptions.items() if isinstance(exemptions, Mapping) else ()
    return {(kind, str(name)) for kind, names in lists for name in as_list(names)}


def _namespaces(manifest: str) -> Iterator[tuple[str, Any]]:
    for item in parse_objects(manifest) or ():
        if get(item, "kind") == "Namespace":
            yield str(get(item, "metadata", "name")), get(item, "metadata", "labels", _ENFORCE)


def _find_lower_limits(pair: ConfigPair) -> Iterator[PodImpact]:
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


def _find_new_policies(pair: ConfigPair) -> Iterator[PodImpact]:
    for key in _MANAGER_POLICIES:
        field, old, new = _setting(pair, key)
        if str(old or "none").lower() != str(new or "none").lower():
            consequence = "changes, and the restarted kubelet stops the pods that it cannot admit under the new policy"
            yield pair.impact(field, consequence, "drain the node first")
    field, old, new = _setting(pair, "allowedUnsafeSysctls")
    if _entries(old) - _entries(new):
        consequence = "loses an entry, so the restarted kubelet stops the pods that set such a sysctl"
        yield pair.impact(field, consequence, "first make sure that no pod sets it")


def _find_new_cluster_dns(pair: ConfigPair) -> Iterator[PodImpact]:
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


def _find_closed_ports(pair: ConfigPair) -> Iterator[PodImpact]:
    old, new = RuleSet.of(pair.old), RuleSet.of(pair.new)
    if new.blocks and not old.blocks:
        consequence = (
            "blocks every port without a rule, so NodePorts, host ports and pods on the host network become"
            " unreachable, although they stay ready"
        )
        hint = "list the ports that they need under firewall.workloads"
        yield PodImpact(ConfigPath(DEFAULT_ACTION_KIND, ("ingress",)), consequence, hint)
    elif old != new:
        # A rule opens ports if the default action is block, and closes them otherwise.
        for rule in (*(old.rules if old.blocks else ()), *(() if new.blocks else new.rules)):
            if not _is_for_system(rule) and _loses_client(rule, old, new):
                consequence = "no longer lets some clients reach its ports, so they lose any pods that serve there"
                yield PodImpact(ConfigPath(rule.title), consequence, "first make sure that nothing uses those ports")


def _find_lost_resolvers(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a resolver that goes away while CoreDNS uses it. Its pods keep the resolvers that they started with."""
    hint = "afterward, run `kubectl -n kube-system rollout restart deployment coredns`"
    old_forwards, new_forwards = (
        get(settings, "enabled") and get(settings, "forwardKubeDNSToHost") for settings in pair.values(*_HOST_DNS)
    )
    old, new = (set(servers or ()) for servers in pair.values(*NAMESERVERS))
    if old_forwards and not new_forwards:
        consequence = "no longer serves CoreDNS, whose running pods then resolve no name outside the cluster"
        yield pair.impact(_HOST_DNS, consequence, hint)
    elif not old_forwards and old - new:
        yield pair.impact(NAMESERVERS, "loses a server that the running pods of CoreDNS keep using", hint)


def _find_moved_kube_prism(pair: ConfigPair) -> Iterator[PodImpact]:
    old, new = (
        get(settings, "enabled") and (get(settings, "port") or KUBEPRISM_PORT) for settings in pair.values(*_KUBE_PRISM)
    )
    if old and old != new:
        consequence = (
            f"{'moves to another port' if new else 'is turned off'}, so pods that reach the API server through it,"
            " such as those of the CNI, lose it"
        )
        yield pair.impact(_KUBE_PRISM, consequence, "change their address too, such as Cilium's k8sServicePort")


def _find_new_kubespan(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a change of the path that the traffic between pods takes."""
    old, new = pair.maps(*_KUBESPAN)
    if old.get("enabled") and not new.get("enabled"):
        consequence = "is turned off, so pods lose those on the nodes that only KubeSpan connects"
        yield pair.impact(_KUBESPAN, consequence, "first make sure that all nodes reach each other directly")
    elif new.get("enabled") and (not old.get("enabled") or old.get("mtu") != new.get("mtu")):
        consequence = "changes the MTU between the nodes, and running pods keep theirs, so large packets can get lost"
        yield pair.impact(_KUBESPAN, consequence, f"check the CNI's MTU, and {_REBOOT}")


def _find_new_flannel_settings(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a change of Flannel's backend, which is in a ConfigMap that restarts no pod, or new network policies."""
    old, new = (values_by_title(config).get(_FLANNEL) for config in (pair.old, pair.new))
    for key in ("backendType", "backendPort", "backendMTU", "backendExtraConfig"):
        if old and new and old.get(key) != new.get(key):
            consequence = (
                "changes on each node only when its Flannel pod restarts, and pods on nodes with different backends"
                " may not reach each other"
            )
            yield PodImpact(ConfigPath(_FLANNEL, (key,)), consequence, _REBOOT)
    was_enforced, is_enforced = pair.values(*_NETWORK_POLICIES)
    if is_enforced and not was_enforced:
        consequence = "is set, so the NetworkPolicies that Flannel has ignored start to block traffic"
        yield pair.impact(_NETWORK_POLICIES, consequence, "review them first")


def _is_for_system(rule: NetworkRule) -> bool:
    return rule.protocol == "tcp" and all(_SYSTEM_PORTS.issuperset(ports) for ports in rule.ports)


def _loses_client(rule: NetworkRule, old: RuleSet, new: RuleSet) -> bool:
    clients = {*_EVERYONE, *(subnet for other in old.rules for subnet, _ in other.subnets)}
    return any(old.accepts_ports_of(client, rule) and not new.accepts_ports_of(client, rule) for client in clients)


def _find_taints(pair: ConfigPair) -> Iterator[PodImpact]:
    old, new = _taints(pair.old), _taints(pair.new)
    hint = "first give a toleration to the pods that must stay"
    for key, (taint, field) in new.items():
        if key in _OF_CONTROL_PLANES or (key in old and old[key][0] == taint):
            continue
        if taint.endswith(":NoExecute"):
            consequence = "has a new NoExecute taint, so pods without a toleration are evicted immediately"
            yield pair.impact(field, f"{consequence}, whatever their disruption budgets", hint)
        elif taint.endswith(":NoSchedule") and (not pair.is_controlplane or runs_ordinary_pods(pair.new)):
            consequence = "has a new NoSchedule taint, so a pod that does not tolerate it cannot return after a drain"
            yield pair.impact(field, consequence, hint)


def _find_lost_labels(pair: ConfigPair) -> Iterator[PodImpact]:
    for field, prefix in ((_LABELS, ""), (_ANNOTATIONS, ROLE_ANNOTATION)):
        old, new = pair.maps(*field)
        for key, value in old.items():
            if key.startswith(prefix) and key not in _OF_CONTROL_PLANES and new.get(key) != value:
                consequence = (
                    f"{'changes' if key in new else 'is removed'}, so DaemonSets that select it leave the node, other"
                    " pods that select it stop when the kubelet restarts, and volumes that are bound to it strand"
                    " their pods"
                )
                yield pair.impact((*field, key), consequence, "first make sure that nothing selects the old label")


def find_lost_storage(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a volume that Talos unmounts, or mounts read-only, and a folder that the kubelet no longer sees."""
    old, new = values_by_title(pair.old), values_by_title(pair.new)
    hint = "first move the pods and the data that use it"
    for title in old:
        if kind_of(title) not in MOUNTED_KINDS:
            continue
        if title not in new:
            consequence = "is removed, so Talos unmounts the volume, and pods that start afterward do not find its data"
            yield PodImpact(ConfigPath(title), consequence, hint)
        elif get(new, title, "mount", "readOnly") and not get(old, title, "mount", "readOnly"):
            yield PodImpact(ConfigPath(title, ("mount", "readOnly")), "is set, so pods can no longer write there", hint)
    before, after = (
        {str(get(mount, "destination")) for mount in mounts or ()} for mounts in pair.values(*_KUBELET_MOUNTS)
    )
    if any(not path.startswith(_VOLUMES) for path in before - after):
        consequence = "loses a mount, so a pod with a local volume or a subPath there may not start again"
        yield pair.impact(_KUBELET_MOUNTS, consequence, hint)


def _find_lost_pod_support(pair: ConfigPair) -> Iterator[PodImpact]:
    hint = "first make sure that no pod needs it"
    for field, (name, consequence) in _NEEDED_ENTRIES.items():
        old, new = ({str(get(entry, *name)) for entry in as_list(entries)} for entries in pair.values(*field))
        if old - new:
            yield pair.impact(field, consequence, hint)
    old_registries, new_registries = pair.maps(*_REGISTRIES)
    for registry in old_registries:
        for key in ("auth", "tls"):
            if get(old_registries, registry, key) and not get(new_registries, registry, key):
                yield pair.impact((*_REGISTRIES, registry, key), f"is removed, {_NO_PULL}", hint)


def _taints(config: Configuration) -> dict[str, tuple[str, Path]]:
    """Return each taint as ``value:effect``, with its field. A contract raise moves taints between the two fields."""
    taints: dict[str, tuple[str, Path]] = {}
    for entry in as_list(config.find(*_REGISTERED_TAINTS)):
        taints[str(get(entry, "key"))] = f"{get(entry, 'value') or ''}:{get(entry, 'effect')}", _REGISTERED_TAINTS
    for key, text in (config.find(*_TAINTS) or {}).items():
        value, _, effect = str(text).rpartition(":")
        taints[key] = f"{value}:{effect}", (*_TAINTS, key)
    return taints


def runs_ordinary_pods(config: Configuration) -> bool:
    allowed = config.find("cluster", "allowSchedulingOnControlPlanes")
    return bool(config.find("cluster", "allowSchedulingOnMasters") if allowed is None else allowed)


_Finder = Callable[[ConfigPair], Iterator[PodImpact]]
_ON_EVERY_NODE: tuple[_Finder, ...] = (
    _find_taints,
    _find_lost_labels,
    find_lost_storage,
    _find_lost_pod_support,
    _find_lower_limits,
    _find_new_policies,
    _find_new_cluster_dns,
    _find_closed_ports,
    _find_lost_resolvers,
    _find_moved_kube_prism,
    _find_new_kubespan,
)
_ON_CONTROL_PLANES: tuple[_Finder, ...] = (
    _find_disabled_components,
    _find_stricter_pod_security,
    _find_stricter_namespaces,
    _find_new_flannel_settings,
)


def pod_impacts(old: Configuration, new: Configuration) -> list[PodImpact]:
    """Return what a node's change from ``old`` to ``new`` does to pods. Both configs must have their real secrets."""
    pair = ConfigPair(old, new)
    finders = (*_ON_EVERY_NODE, *(_ON_CONTROL_PLANES if pair.is_controlplane else ()))
    return list(dict.fromkeys(impact for find in finders for impact in find(pair)))
