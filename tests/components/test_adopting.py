"""Machines that are there already are imported by their ids, once, and nothing changes them."""

from types import SimpleNamespace
from typing import Any

import pytest

from components.nodes.imports import Adoption, differences, refused
from tests.components.mocked import Request, requests
from tests.e2e.support.small import small

_OF_SCALEWAY = (f"scaleway{whose}{key}Key" for whose in ("", "Cluster") for key in ("Access", "Secret"))
SECRETS = dict.fromkeys(("proxmoxApiToken", "openstackSecret", *_OF_SCALEWAY), "none")
ONE, TWO, THREE, FOUR, FIVE = (f"6f2c1d7e-5b0a-4c3e-9a41-7d8e2f3b4a0{number}" for number in range(1, 6))
INSTANCE = {"id": ONE, "privateNic": TWO, "address": THREE}
PLANE, WORKER = "small-controlplane", "small-worker"


def adopting(kind: str) -> Any:
    """Return the small cluster, whose control plane is there already."""
    found = small(kind)
    found["nodes"][0] |= {
        "proxmox": {"adopt": True, "vmId": 500, "host": "pve2"},
        "openstack": {"adopt": ONE, "port": TWO},
        "scaleway": {"adopt": INSTANCE, "ephemeral": {"size": 100, "adopt": FOUR}},
    }[kind]
    if kind == "openstack":
        found["nodes"][1] |= {"adopt": THREE, "port": FOUR, "volumes": {"local": {"size": 100, "adopt": FIVE}}}
    if kind == "scaleway":
        found["platform"] |= {"privateNetwork": TWO, "gateway": {"address": "203.0.113.10"}}
    return found


def asked(kind: str) -> dict[tuple[str, str], Request]:
    return requests(adopting(kind), secrets=SECRETS, preview=True)


@pytest.mark.parametrize(
    ("kind", "ids"),
    [
        ("proxmox", {("VmLegacy", PLANE): "pve2/500"}),
        (
            "openstack",
            {
                ("Instance", PLANE): ONE,
                ("Instance", WORKER): THREE,
                ("Volume", f"{WORKER}-local"): FIVE,
                ("VolumeAttach", f"{WORKER}-local"): f"{THREE}/{FIVE}",
            },
        ),
        (
            "scaleway",
            {
                ("Server", PLANE): f"fr-par-1/{ONE}",
                ("PrivateNic", PLANE): f"fr-par-1/{ONE}/{TWO}",
                ("Ip", PLANE): f"fr-par/{THREE}",
                ("Volume", f"{PLANE}-ephemeral"): f"fr-par-1/{FOUR}",
            },
        ),
    ],
)
def test_a_machine_is_imported_by_the_id_that_its_provider_wants(kind: str, ids: dict[tuple[str, str], str]) -> None:
    found = {key: request for key, request in asked(kind).items() if request.importId}
    assert {key: request.importId for key, request in found.items()} == ids
    assert all(request.protect and not request.replaceOnChanges for request in found.values())


def known(**inputs: Any) -> list[dict[str, Any]]:
    kind = "openstack:compute/instance:Instance"
    return [{"urn": f"urn:pulumi:small::talos-stacks::{kind}::{PLANE}", "type": kind, "inputs": inputs}]


def test_a_machine_in_the_state_is_not_imported_again_whatever_id_it_is_given() -> None:
    state = known(networks=[{"port": TWO}], configDrive=True)
    options = Adoption(state).options("Instance", PLANE, THREE, ["networks[0].port"])
    assert (options.import_, options.ignore_changes) == (None, [])


def test_what_a_provider_could_not_read_stays_ignored_when_adopt_is_taken_out() -> None:
    adoption = Adoption(known(networks=[{"fixedIpV4": "10.30.0.111"}], flavorName="m1.large"))
    options = adoption.options("Instance", PLANE, None, ["configDrive", "networks[0].port", "flavorName"])
    assert (options.import_, options.ignore_changes) == (None, ["configDrive", "networks[0].port"])


def change(old: Any, new: Any) -> str:
    """Return what is said of a change of the adopted control plane; nothing where it may be."""
    arguments: Any = SimpleNamespace(old_inputs=old, new_inputs=new)
    keys = {"memory.dedicated": ("memory",), "disks": ("platform", "datastore")}
    return "\n".join(map(str, refused(PLANE, ("nodes", 0), arguments, keys, {"tags"})))


def test_a_change_that_a_machine_would_notice_is_refused_with_its_place() -> None:
    assert change({"tags": ["old"], "memory": {"dedicated": 4096.0}}, {"tags": [], "memory": {"dedicated": 4096}}) == ""
    assert "nodes[0].memory: 8192 is not what small-controlplane has: 4096; write what it has" in change(
        {"memory": {"dedicated": 4096.0}}, {"memory": {"dedicated": 8192.0}}
    )
    assert "platform.datastore: nothing is not what small-controlplane has: something else" in change(
        {"disks": [{}, {"size": 1}]}, {"disks": [{}]}
    )
    assert "nodes[0].adopt: q35 is not what small-controlplane has as machine: pc" in change(
        {"machine": "pc"}, {"machine": "q35"}
    )


def test_no_nothing_and_zero_are_the_same_to_a_provider() -> None:
    assert list(differences({"a": False, "only": 1}, {"a": None, "b": 0, "__defaults": ["b"]})) == []
