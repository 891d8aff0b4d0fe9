"""Find the config changes that stop, evict or strand pods although no node goes down.

``impact`` says what a change does to the node, and this package says what it does to the pods. Each function gets a
node's old and new config, and stays quiet about a change that only gives pods more.
"""

from collections.abc import Callable, Iterator

from talos_stacks.machineconfig.pod_impact import cluster, kubelet, network, node
from talos_stacks.machineconfig.pod_impact.model import ConfigPair
from talos_stacks.machineconfig.pod_impact.model import PodImpact as PodImpact
from talos_stacks.machinery import Configuration

_Finder = Callable[[ConfigPair], Iterator[PodImpact]]
_ON_EVERY_NODE: tuple[_Finder, ...] = (
    node.find_taints,
    node.find_lost_labels,
    node.find_lost_storage,
    node.find_lost_pod_support,
    kubelet.find_lower_limits,
    kubelet.find_new_policies,
    kubelet.find_new_cluster_dns,
    network.find_closed_ports,
    network.find_lost_resolvers,
    network.find_moved_kube_prism,
    network.find_new_kubespan,
)
_ON_CONTROL_PLANES: tuple[_Finder, ...] = (
    cluster.find_disabled_components,
    cluster.find_stricter_pod_security,
    cluster.find_stricter_namespaces,
    network.find_new_flannel_settings,
)


def pod_impacts(old: Configuration, new: Configuration) -> list[PodImpact]:
    """Return what a node's change from ``old`` to ``new`` does to pods. Both configs must have their real secrets."""
    pair = ConfigPair(old, new)
    finders = (*_ON_EVERY_NODE, *(_ON_CONTROL_PLANES if pair.is_controlplane else ()))
    return list(dict.fromkeys(impact for find in finders for impact in find(pair)))
