"""Curly quotes and invisible characters in the values of a stack file."""

import pytest

from talos_stacks.topology import load
from talos_stacks.topology.loader import TopologyError
from tests.topology.stacks import valid

PASTED = {
    "\u201cname\u201d": "has curly quotes",
    "\u2018name\u2019": "has curly quotes",
    "name\u200b": "has the invisible character U+200B",
    "na\u00adme": "has the invisible character U+00AD",
}


def cluster_with(platform, key, value):
    cluster = valid(platform)
    section, name = key.split(".")
    (cluster["nodes"][0] if section == "nodes" else cluster.setdefault(section, {}))[name] = value
    return cluster


@pytest.mark.parametrize(
    ("platform", "key"),
    [
        *(("proxmox", f"{part}.{key}") for part in ("platform", "nodes") for key in ("host", "datastore", "bridge")),
        ("proxmox", "platform.imageDatastore"),
        ("scaleway", "platform.loadBalancer"),
        ("scaleway", "nodes.type"),
    ],
)
def test_name_that_the_platform_cannot_have_is_rejected(platform, key):
    for value, problem in {**PASTED, "a\u2013b": "has the character U+2013"}.items():
        with pytest.raises(TopologyError) as caught:
            load(cluster_with(platform, key, value))
        (finding,) = caught.value.findings
        assert finding.location.path[-1] == key.partition(".")[2] and problem in finding.message


@pytest.mark.parametrize("key", ["platform.region", "platform.availabilityZone", "nodes.flavor"])
def test_name_that_the_platform_allows_gets_a_warning(key):
    for value, problem in PASTED.items():
        warnings = load(cluster_with("openstack", key, value)).warnings
        assert [warning.location.path[-1] for warning in warnings if problem in warning.message] == [key.split(".")[1]]


@pytest.mark.parametrize(
    ("key", "value"),
    [("nodes.flavor", "gro\u00df 4 \u6838"), ("nodes.flavor", "Bob\u2019s VM"), ("data.note", "\u201ca\u201d")],
)
def test_other_text_gets_no_warning(key, value):
    assert load(cluster_with("openstack", key, value)).warnings == load(valid("openstack")).warnings
