"""Validation of a foundation, and of a cluster against its foundation."""

from collections.abc import Callable
from typing import Any

import pytest

from talos_stacks.topology import TopologyError, load
from talos_stacks.topology.platforms.scaleway.foundation import (
    RULES,
    Outputs,
    check_outputs,
    foundation_mismatches,
    load_foundation,
    read_outputs,
)
from tests.topology.samples import FOUNDATION_OUTPUTS, ID, PROJECT, staging
from tests.topology.stacks import ROOT, cluster, valid


def errors(raw: Any) -> list[str]:
    with pytest.raises(TopologyError) as caught:
        load_foundation(raw)
    return [str(finding) for finding in caught.value.findings]


def outputs(**changes: Any) -> Outputs:
    return read_outputs(FOUNDATION_OUTPUTS | changes, "staging-foundation")


BROKEN: dict[str, tuple[Callable[[Any], object], list[str]]] = {
    "_check_network_present": (
        lambda raw: raw.pop("network"),
        [
            "foundation.gateway: requires a private network; add foundation.network",
            "foundation.database: requires a private network; add foundation.network",
        ],
    ),
    "_check_existing_resources": (
        lambda raw: (raw["network"].update(id=ID, vpc=ID), raw["buckets"]["uploads"].update(id="of-before")),
        [
            "foundation.network.vpc: applies only to a new resource, but foundation.network.id names an existing one;"
            " remove one of them",
            "foundation.buckets.uploads.versioning: applies only to a new resource, but foundation.buckets.uploads.id"
            " names an existing one; remove one of them",
        ],
    ),
    "_check_new_gateway": (
        lambda raw: raw.update(gateway={"address": "203.0.113.10"}),
        [
            "foundation.gateway.ip: is required to create the gateway; set the ID of its public address"
            " (`scw vpc-gw ip list`), or set foundation.gateway.id",
            "foundation.gateway.inside: is required to attach the gateway to the private network; use a free address,"
            " such as 172.16.20.2",
        ],
    ),
    "_check_gateway_zone": (
        lambda raw: raw.update(zone="fr-par-3"),
        [
            "foundation.zone: fr-par-3 has no Public Gateways; use fr-par-1 or fr-par-2, and reserve the gateway's"
            " address there; a node can still have `zone: fr-par-3`"
        ],
    ),
    "_check_private_addresses": (
        lambda raw: (raw["gateway"].update(inside="172.16.20.1"), raw["database"].update(address="172.16.21.9")),
        [
            "foundation.gateway.inside: 172.16.20.1 is not available: Scaleway reserves the first two and last two"
            " addresses of 172.16.20.0/24; use an address from 172.16.20.2 to 172.16.20.253",
            "foundation.database.address: 172.16.21.9 is outside the private network 172.16.20.0/24; use an address"
            " inside it",
        ],
    ),
}


@pytest.mark.parametrize("rule", [rule for rule in RULES if not rule.warning], ids=lambda rule: rule.check.__name__)
def test_each_rule_reports_error_with_hint(rule: Any) -> None:
    edit, lines = BROKEN[rule.check.__name__]
    assert errors(staging(edit)) == lines


def test_all_errors_are_reported_with_paths() -> None:
    raw = staging(lambda raw: (raw.pop("zone"), raw["database"].update(volume={"size": 22}, postgres=16)))
    assert errors(raw) == [
        "foundation.zone: is missing; add it (example: fr-par-1)",
        "foundation.database.volume.size: 22 is not a multiple of 5; use 25",
        'foundation.database.postgres: unknown key; did you mean "postgresql"?',
    ]
    assert errors(None) == ["foundation: is empty, not a mapping; indent its keys below it"]


def test_gateway_and_database_cannot_share_an_address() -> None:
    assert errors(staging(lambda raw: raw["database"].update(address="172.16.20.2"))) == [
        "foundation.database.address: 172.16.20.2 is also the gateway's address; use another address"
    ]


def test_omitted_resources_stay_absent() -> None:
    only = load_foundation({"name": "shop", "project": PROJECT, "zone": "nl-ams-2"})
    assert only.region == "nl-ams"
    assert not (only.network or only.gateway or only.database or only.buckets or only.registry or only.secrets)


def test_example_cluster_matches_foundation_file_and_outputs() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    assert [
        *foundation_mismatches(topology, load_foundation(staging())),
        *foundation_mismatches(topology, outputs()),
    ] == []


@pytest.mark.parametrize("mode", [True, "during-up", False])
def test_port_forwards_need_the_foundations_gateway_in_the_clusters_zone(mode: object) -> None:
    raw = cluster(ROOT / "Pulumi.staging.yaml")
    raw["platform"] |= {"zone": "fr-par-2", "talosApi": {"open": mode}}
    error = "platform.zone: fr-par-2 is not fr-par-1, the zone of the foundation's gateway, so no port can be forwarded"
    for foundation in (load_foundation(staging()), outputs()):
        findings = [str(finding).partition(";")[0] for finding in foundation_mismatches(load(raw), foundation)]
        assert findings == ([error] if mode else [])


def test_image_bucket_cannot_be_a_foundation_bucket() -> None:
    foundation = load_foundation(staging(lambda raw: raw.update(name="demo", buckets={"images": {}})))
    (finding,) = foundation_mismatches(load(valid("scaleway")), foundation)
    assert str(finding).startswith("platform.imageBucket: demo-images-2b6f0c1e is the name of one of the foundation's")


def test_each_mismatch_with_the_foundation_is_reported() -> None:
    def mismatch(raw: Any) -> None:
        raw["platform"].update(zone="nl-ams-1", project=ID, foundation="base", gateway={"address": "203.0.113.11"})
        raw["network"] = {"nodes": "172.16.0.0/16"}
        raw["nodes"][0]["address"] = "172.16.20.253"

    findings = foundation_mismatches(load(valid("scaleway", mismatch)), outputs())
    assert [str(finding) for finding in findings] == [
        f"platform.project: {ID} differs from the foundation's project {PROJECT}; use the foundation's project",
        "platform.zone: nl-ams-1 is not in the foundation's region fr-par; use a zone in that region",
        "platform.gateway.address: 203.0.113.11 differs from the foundation's gateway address 203.0.113.10;"
        " use that address",
        "network.nodes: 172.16.0.0/16 differs from the foundation's private network 172.16.20.0/24; use that network",
        "nodes[0].address: 172.16.20.253 is used by the foundation's database; use a free address",
    ]


def test_cluster_requires_a_foundation_with_a_gateway() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    for foundation in (outputs(gateway=None), load_foundation(staging(lambda raw: raw.pop("gateway")))):
        (finding,) = foundation_mismatches(topology, foundation)
        assert str(finding) == (
            "platform.foundation: staging-foundation has no gateway, so the nodes cannot reach any registry; add"
            " foundation.gateway to its stack file, with an id if the gateway already exists"
        )


def test_cluster_requires_a_foundation_with_a_network() -> None:
    topology = load(cluster(ROOT / "Pulumi.staging.yaml"))
    (finding,) = foundation_mismatches(topology, outputs(network=None, gateway=None, database=None))
    assert str(finding) == (
        "platform.foundation: staging-foundation has no private network for the nodes; add foundation.network to its"
        " stack file"
    )


@pytest.mark.parametrize(
    ("raw", "message"),
    [
        (None, "has no foundation outputs"),
        ({**FOUNDATION_OUTPUTS, "region": None}, "has foundation outputs from another release (region)"),
    ],
)
def test_missing_outputs_ask_to_deploy_the_foundation(raw: Any, message: str) -> None:
    with pytest.raises(TopologyError) as caught:
        read_outputs(raw, "base")
    assert str(caught.value) == f"platform.foundation: base {message}; deploy it first: `talos-stacks up --stack base`"


def test_existing_resource_must_match_the_stack_file() -> None:
    foundation = load_foundation(staging(lambda raw: raw["network"].update(id=ID)))
    check_outputs(foundation, FOUNDATION_OUTPUTS)
    for change, message in (
        ({"network": {"id": "x", "subnet": "10.0.0.0/24"}}, "network.subnet: 172.16.20.0/24 differs from 10.0.0.0/24"),
        (
            {"database": {**FOUNDATION_OUTPUTS["database"], "address": None}},
            "database.address: cannot be determined from the",
        ),
    ):
        with pytest.raises(TopologyError, match=f"^foundation.{message}"):
            check_outputs(foundation, FOUNDATION_OUTPUTS | change)
