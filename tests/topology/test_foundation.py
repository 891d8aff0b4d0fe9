"""What a foundation in a stack file may say, and whether a cluster fits it."""

import copy
from collections.abc import Callable
from typing import Any

import pytest
import yaml

from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.platforms.scaleway.foundation import (
    Outputs,
    check_outputs,
    load_foundation,
    misplaced,
    read_outputs,
)
from talos_stacks.topology.platforms.scaleway.foundation.rules import RULES
from tests.topology.stacks import ROOT, cluster, valid

ID = "6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a01"
PROJECT = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
TOLD: dict[str, Any] = {
    "project": PROJECT,
    "region": "fr-par",
    "network": {"id": f"fr-par/{ID}", "subnet": "172.16.20.0/24"},
    "gateway": {"id": f"fr-par-1/{ID}", "address": "203.0.113.10", "inside": "172.16.20.2"},
    "database": {"address": "172.16.20.253", "port": 5432.0, "name": "app", "user": "app", "secret": f"fr-par/{ID}"},
    "buckets": {"uploads": "staging-uploads"},
    "registry": "rg.fr-par.scw.cloud/staging",
    "secrets": {},
}


def staging(edit: Callable[[Any], object] = lambda raw: None) -> Any:
    config = yaml.safe_load((ROOT / "Pulumi.staging-foundation.yaml").read_text())["config"]
    raw = copy.deepcopy(config["talos-stacks:foundation"])
    edit(raw)
    return raw


def refused(raw: Any) -> list[str]:
    with pytest.raises(TopologyError) as caught:
        load_foundation(raw)
    return [str(fault) for fault in caught.value.findings]


def told(**changes: Any) -> Outputs:
    return read_outputs(TOLD | changes, "staging-foundation")


BROKEN: dict[str, tuple[Callable[[Any], object], list[str]]] = {
    "parts_inside_have_a_network": (
        lambda raw: raw.pop("network"),
        [
            "foundation.gateway: is in a private network, and there is none; give foundation.network",
            "foundation.database: is in a private network, and there is none; give foundation.network",
        ],
    ),
    "what_exists_is_not_made": (
        lambda raw: (raw["network"].update(id=ID, vpc=ID), raw["buckets"]["uploads"].update(id="of-before")),
        [
            "foundation.network.vpc: is for one that is made, and foundation.network.id names one that exists; leave"
            " one of them out",
            "foundation.buckets.uploads.versioning: is for one that is made, and foundation.buckets.uploads.id names"
            " one that exists; leave one of them out",
        ],
    ),
    "a_gateway_that_is_made_has_its_addresses": (
        lambda raw: raw.update(gateway={"address": "203.0.113.10"}),
        [
            "foundation.gateway.ip: is missing, and the gateway is made with it; give the id of its public address"
            " (`scw vpc-gw ip list`), or foundation.gateway.id",
            "foundation.gateway.inside: is missing, and the gateway enters the private network with it; give one that"
            " is free, such as 172.16.20.2",
        ],
    ),
    "addresses_are_in_the_network": (
        lambda raw: (raw["gateway"].update(inside="172.16.20.1"), raw["database"].update(address="172.16.21.9")),
        [
            "foundation.gateway.inside: 172.16.20.1 cannot be reserved: Scaleway keeps the first two and the last two"
            " addresses of 172.16.20.0/24; take one from 172.16.20.2 to 172.16.20.253",
            "foundation.database.address: 172.16.21.9 is not in the private network, which is 172.16.20.0/24; write one"
            " that is",
        ],
    ),
}


@pytest.mark.parametrize("rule", RULES, ids=lambda rule: rule.check.__name__)
def test_what_does_not_go_together_is_refused_with_its_cure(rule: Any) -> None:
    edit, lines = BROKEN[rule.check.__name__]
    assert refused(staging(edit)) == lines


def test_everything_wrong_is_told_at_once_with_its_place() -> None:
    raw = staging(lambda raw: (raw.pop("zone"), raw["database"].update(volume={"size": 22}, postgres=16)))
    assert refused(raw) == [
        "foundation.zone: is missing; give it, such as fr-par-1",
        "foundation.database.volume.size: 22 is no multiple of 5; write 25",
        "foundation.database.postgres: is not a key here; write postgresql",
    ]
    assert refused(None) == ["foundation: is empty, not a mapping; write its keys below it"]


def test_two_parts_do_not_share_an_address() -> None:
    assert refused(staging(lambda raw: raw["database"].update(address="172.16.20.2"))) == [
        "foundation.database.address: 172.16.20.2 is the gateway's too; write another one"
    ]


def test_what_is_left_out_is_not_there() -> None:
    only = load_foundation({"name": "shop", "project": PROJECT, "zone": "nl-ams-2"})
    assert only.region == "nl-ams"
    assert not (only.network or only.gateway or only.database or only.buckets or only.registry or only.secrets)


def test_the_cluster_of_the_repo_fits_its_foundation_as_it_is_written_and_as_it_is_told() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    assert [*misplaced(topology, load_foundation(staging())), *misplaced(topology, told())] == []


def test_a_cluster_that_does_not_fit_is_told_in_what() -> None:
    def elsewhere(raw: Any) -> None:
        raw["platform"].update(zone="nl-ams-1", project=ID, foundation="base", gateway={"address": "203.0.113.11"})
        raw["network"] = {"nodes": "172.16.0.0/16"}
        raw["nodes"][0]["address"] = "172.16.20.253"

    found = misplaced(load(valid("scaleway", elsewhere)), told())
    assert [str(each) for each in found] == [
        f"platform.project: {ID} is not the project of the foundation, which is {PROJECT}; write that one",
        "platform.zone: nl-ams-1 is not in the region of the foundation, which is fr-par; write a zone there",
        "platform.gateway.address: 203.0.113.11 is not the address of the foundation's gateway, which is 203.0.113.10;"
        " write that one",
        "network.nodes: 172.16.0.0/16 is not the private network of the foundation, which is 172.16.20.0/24; write that"
        " one",
        "nodes[0].address: 172.16.20.253 is that of the foundation's database; write one that is free",
    ]


def test_a_foundation_without_a_gateway_carries_no_cluster() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    for ground in (told(gateway=None), load_foundation(staging(lambda raw: raw.pop("gateway")))):
        (found,) = misplaced(topology, ground)
        assert str(found) == (
            "platform.foundation: staging-foundation has no gateway, and without one machines reach no registry; give"
            " its stack file foundation.gateway, with its id if there is one already"
        )


def test_a_foundation_without_a_network_carries_no_cluster() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    (found,) = misplaced(topology, told(network=None, gateway=None, database=None))
    assert str(found) == (
        "platform.foundation: staging-foundation has no private network for machines; give its stack file"
        " foundation.network"
    )


@pytest.mark.parametrize(
    ("raw", "said"),
    [(None, "has no foundation"), ({**TOLD, "region": None}, "has a foundation of another release (region)")],
)
def test_a_stack_that_tells_nothing_is_to_be_brought_up(raw: Any, said: str) -> None:
    with pytest.raises(TopologyError) as caught:
        read_outputs(raw, "base")
    assert str(caught.value) == f"platform.foundation: base {said}; bring it up first: `make up STACK=base`"


def test_a_part_that_exists_is_compared_with_what_the_file_says_of_it() -> None:
    wanted = load_foundation(staging(lambda raw: raw["network"].update(id=ID)))
    check_outputs(wanted, TOLD)
    for change, said in (
        ({"network": {"id": "x", "subnet": "10.0.0.0/24"}}, "network.subnet: 172.16.20.0/24 is not that of"),
        ({"database": {**TOLD["database"], "address": None}}, "database.address: is not known of the part that exists"),
    ):
        with pytest.raises(TopologyError, match=f"^foundation.{said}"):
            check_outputs(wanted, TOLD | change)
