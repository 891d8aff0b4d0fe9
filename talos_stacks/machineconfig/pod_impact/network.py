"""Changes of a node's network that cut pods off while the node itself stays reachable.

Source: controllers/network/nftables_chain_config.go and etcfile.go, and controllers/k8s in Talos v1.14.0-rc.1.
"""

from collections.abc import Iterator

from talos_stacks.core.ports import KUBERNETES_API_PORT, TALOS_API_PORT
from talos_stacks.machineconfig.firewall import DEFAULT_ACTION_KIND, NetworkRule, RuleSet, network_span
from talos_stacks.machineconfig.paths import ConfigPath, values_by_title
from talos_stacks.machineconfig.pod_impact.model import ConfigPair, PodImpact
from talos_stacks.machinery.values import get

_SYSTEM_PORTS = frozenset((TALOS_API_PORT, KUBERNETES_API_PORT, 2379, 2380, 10250, 50001))
"""With etcd, the kubelet and trustd. No pod listens on these, and ``firewall-locks-out`` checks who may reach them."""
_EVERYONE = (network_span("0.0.0.0/0"), network_span("::/0"))
_HOST_DNS = ("machine", "features", "hostDNS")
_NAMESERVERS = ("machine", "network", "nameservers")
_KUBE_PRISM = ("machine", "features", "kubePrism")
_KUBE_PRISM_PORT = 7445
_KUBESPAN = ("machine", "network", "kubespan")
_FLANNEL = "KubeFlannelCNIConfig"
_POLICIES = ("cluster", "network", "cni", "flannel", "kubeNetworkPoliciesEnabled")
_REBOOT = "afterward, run `talos-stacks reboot --all`"


def find_closed_ports(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a firewall that starts to block, or that no longer lets a client reach a port of a workload."""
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


def find_lost_resolvers(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a resolver that goes away while CoreDNS uses it. Its pods keep the resolvers that they started with."""
    hint = "afterward, run `kubectl -n kube-system rollout restart deployment coredns`"
    old_forwards, new_forwards = (
        get(settings, "enabled") and get(settings, "forwardKubeDNSToHost") for settings in pair.values(*_HOST_DNS)
    )
    old, new = (set(servers or ()) for servers in pair.values(*_NAMESERVERS))
    if old_forwards and not new_forwards:
        consequence = "no longer serves CoreDNS, whose running pods then resolve no name outside the cluster"
        yield pair.impact(_HOST_DNS, consequence, hint)
    elif not old_forwards and old - new:
        yield pair.impact(_NAMESERVERS, "loses a server that the running pods of CoreDNS keep using", hint)


def find_moved_kube_prism(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a KubePrism that stops listening on its port."""
    old, new = (
        get(settings, "enabled") and (get(settings, "port") or _KUBE_PRISM_PORT)
        for settings in pair.values(*_KUBE_PRISM)
    )
    if old and old != new:
        consequence = (
            f"{'moves to another port' if new else 'is turned off'}, so pods that reach the API server through it,"
            " such as those of the CNI, lose it"
        )
        yield pair.impact(_KUBE_PRISM, consequence, "change their address too, such as Cilium's k8sServicePort")


def find_new_kubespan(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a change of the path that the traffic between pods takes."""
    old, new = pair.maps(*_KUBESPAN)
    if old.get("enabled") and not new.get("enabled"):
        consequence = "is turned off, so pods lose those on the nodes that only KubeSpan connects"
        yield pair.impact(_KUBESPAN, consequence, "first make sure that all nodes reach each other directly")
    elif new.get("enabled") and (not old.get("enabled") or old.get("mtu") != new.get("mtu")):
        consequence = "changes the MTU between the nodes, and running pods keep theirs, so large packets can get lost"
        yield pair.impact(_KUBESPAN, consequence, f"check the CNI's MTU, and {_REBOOT}")


def find_new_flannel_settings(pair: ConfigPair) -> Iterator[PodImpact]:
    """Find a change of Flannel's backend, which is in a ConfigMap that restarts no pod, or new network policies."""
    old, new = (values_by_title(config).get(_FLANNEL) for config in (pair.old, pair.new))
    for key in ("backendType", "backendPort", "backendMTU", "backendExtraConfig"):
        if old and new and old.get(key) != new.get(key):
            consequence = (
                "changes on each node only when its Flannel pod restarts, and pods on nodes with different backends"
                " may not reach each other"
            )
            yield PodImpact(ConfigPath(_FLANNEL, (key,)), consequence, _REBOOT)
    was_enforced, is_enforced = pair.values(*_POLICIES)
    if is_enforced and not was_enforced:
        consequence = "is set, so the NetworkPolicies that Flannel has ignored start to block traffic"
        yield pair.impact(_POLICIES, consequence, "review them first")


def _is_for_system(rule: NetworkRule) -> bool:
    return rule.protocol == "tcp" and all(_SYSTEM_PORTS.issuperset(ports) for ports in rule.ports)


def _loses_client(rule: NetworkRule, old: RuleSet, new: RuleSet) -> bool:
    clients = {*_EVERYONE, *(subnet for other in old.rules for subnet, _ in other.subnets)}
    return any(old.accepts_ports_of(client, rule) and not new.accepts_ports_of(client, rule) for client in clients)
