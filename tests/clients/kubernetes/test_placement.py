"""Which Nodes a pod spec is meant for."""

import pytest

from talos_stacks.clients.kubernetes import Node
from talos_stacks.clients.kubernetes.controllers import format_selector
from talos_stacks.clients.kubernetes.pods import is_meant_for, is_pinned


def node(*taints):
    spec = {"taints": [{"key": key, "value": "db", "effect": effect} for key, effect in taints]}
    return Node.of({"metadata": {"name": "w1", "labels": {"pool": "web", "cores": "8"}}, "spec": spec})


def affinity(*terms):
    listed = [
        {"matchExpressions": [{"key": key, "operator": operator, "values": values} for key, operator, *values in term]}
        for term in terms
    ]
    required = {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": listed}}
    return {"affinity": {"nodeAffinity": required}}


@pytest.mark.parametrize(
    ("spec", "is_selected"),
    [
        ({}, True),
        ({"nodeSelector": {"pool": "web"}}, True),
        ({"nodeSelector": {"pool": "db"}}, False),
        ({"nodeName": "w2"}, False),
        (affinity([("pool", "In", "db", "web")]), True),
        (affinity([("pool", "NotIn", "web")]), False),
        (affinity([("gpu", "NotIn", "yes")]), True),
        (affinity([("pool", "Exists"), ("gpu", "Exists")]), False),
        (affinity([("gpu", "Exists")], [("gpu", "DoesNotExist")]), True),
        (affinity([("cores", "Gt", "4")]), True),
        (affinity([("cores", "Lt", "8")]), False),
        (affinity([("pool", "Gt", "4")]), False),
        (affinity([]), False),
    ],
)
def test_selectors_and_affinity_decide(spec, is_selected):
    assert is_meant_for(spec, node()) is is_selected


@pytest.mark.parametrize(
    ("taint", "toleration", "is_selected"),
    [
        (("dedicated", "NoSchedule"), {"key": "other", "operator": "Exists"}, False),
        (("dedicated", "NoSchedule"), {"operator": "Exists"}, True),
        (("dedicated", "NoExecute"), {"operator": "Exists", "effect": "NoSchedule"}, False),
        (("dedicated", "NoExecute"), {"key": "dedicated", "value": "db"}, True),
        (("dedicated", "NoExecute"), {"key": "dedicated", "value": "web"}, False),
        (("dedicated", "PreferNoSchedule"), {"key": "other"}, True),
        (("node.kubernetes.io/not-ready", "NoSchedule"), {"key": "other"}, True),
    ],
)
def test_only_a_lasting_taint_needs_a_toleration(taint, toleration, is_selected):
    assert is_meant_for({"tolerations": [toleration]}, node(taint)) is is_selected


def test_pod_is_pinned_if_it_names_one_node():
    hostname = "kubernetes.io/hostname"
    assert is_pinned({"nodeSelector": {hostname: "w1"}})
    assert is_pinned(affinity([(hostname, "In", "w1")]))
    assert not is_pinned(affinity([(hostname, "In", "w1", "w2")]))
    assert not is_pinned(affinity([(hostname, "In", "w1")], [("pool", "Exists")]))
    assert not is_pinned({"nodeSelector": {"pool": "web"}})


def test_label_selector_becomes_a_query():
    expressions = [
        {"key": "tier", "operator": "In", "values": ["a", "b"]},
        {"key": "old", "operator": "DoesNotExist"},
        {"key": "new", "operator": "Exists"},
    ]
    selector = {"matchLabels": {"app": "web"}, "matchExpressions": expressions}
    assert format_selector(selector) == "app=web,tier in (a,b),!old,new"
