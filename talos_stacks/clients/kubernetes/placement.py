"""Decide from a pod's spec which Nodes it can run on.

Source: component-helpers/scheduling/corev1/nodeaffinity and ``NodeShouldRunDaemonPod`` in Kubernetes.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from talos_stacks.clients.kubernetes.nodes import Node
from talos_stacks.clients.kubernetes.objects import Object

_HOSTNAME = "kubernetes.io/hostname"
_NAME = "metadata.name"
_TRANSIENT_TAINTS = ("node.kubernetes.io/", "node.cloudprovider.kubernetes.io/", "node.cilium.io/")
"""The prefixes of the taints that say that a Node does not work yet, and not that it is reserved for other pods."""


def is_meant_for(spec: Object, node: Node) -> bool:
    """Return whether a pod spec selects a Node, and tolerates the taints that the Node has while it is healthy."""
    if not (spec.get("nodeSelector") or {}).items() <= node.labels.items():
        return False
    if spec.get("nodeName") not in (None, "", node.name):
        return False
    labels = {**node.labels, _NAME: node.name}
    terms = _required_terms(spec)
    if terms and not any(term and all(_matches(item, labels) for item in term) for term in terms):
        return False
    taints = [taint for taint in node.taints if not taint[0].startswith(_TRANSIENT_TAINTS)]
    return all(effect == "PreferNoSchedule" or tolerates(spec, key, value, effect) for key, value, effect in taints)


def tolerates(spec: Object, key: str, value: str, effect: str) -> bool:
    """Return whether a pod spec tolerates a taint."""
    return any(_is_tolerated_by(item, key, value, effect) for item in spec.get("tolerations") or ())


def is_pinned(spec: Object) -> bool:
    """Return whether a pod spec names the only Node that it can run on."""

    def names_one_node(requirement: Object) -> bool:
        is_name = requirement["key"] in (_HOSTNAME, _NAME)
        return is_name and requirement["operator"] == "In" and len(requirement["values"]) == 1

    terms = _required_terms(spec)
    return _HOSTNAME in (spec.get("nodeSelector") or {}) or (len(terms) == 1 and any(map(names_one_node, terms[0])))


def _required_terms(spec: Object) -> list[Sequence[Object]]:
    affinity = (spec.get("affinity") or {}).get("nodeAffinity") or {}
    terms = (affinity.get("requiredDuringSchedulingIgnoredDuringExecution") or {}).get("nodeSelectorTerms") or ()
    return [(*term.get("matchExpressions", ()), *term.get("matchFields", ())) for term in terms]


def _matches(requirement: Object, labels: Mapping[str, str]) -> bool:
    value, values = labels.get(requirement["key"]), requirement.get("values") or []
    match requirement["operator"]:
        case "In":
            return value in values
        case "NotIn":
            return value not in values
        case "Exists":
            return value is not None
        case "DoesNotExist":
            return value is None
    try:
        difference = int(value or "") - int(values[0])
    except ValueError:
        return False
    return difference > 0 if requirement["operator"] == "Gt" else difference < 0


def _is_tolerated_by(toleration: Mapping[str, Any], key: str, value: str, effect: str) -> bool:
    if toleration.get("effect") not in (None, "", effect) or toleration.get("key") not in (None, "", key):
        return False
    return toleration.get("operator") == "Exists" or toleration.get("value", "") == value
