"""A node's additional links, as rendered for each contract and as validated by Talos's own library."""

from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery import generate_configuration
from talos_stacks.machinery.releases.compatibility import DEFAULT_TALOS, LIBRARIES
from tests.machineconfig.stacks import BARE_METAL, IN_FIELDS, errors_and_warnings, raw, rendered, stack
from tests.oracle.library import query_library
from tests.versions import CONTRACT_1_13, DEFAULT

ADDRESSED = {"addresses": ["10.20.0.12/24"], "routes": [{"to": "10.21.0.0/16", "via": "10.20.0.1"}]}
LINKS = {
    "enp4s0": {**ADDRESSED, "mtu": 9000, "vlans": [{"id": 30, "mtu": 1400, "addresses": ["10.30.0.12/24"]}]},
    "office": {"port": {"mac": "BC:24:11:00:00:02"}, "dhcp": True},
    "bond1": {"bond": {"mode": "active-backup", "members": ["0000:18:00.0", "0000:18:00.1"]}},
    "br0": {"bridge": {"ports": ["enp5s0"], "stp": True}},
    "dummy0": {"dummy": True, "addresses": ["169.254.20.10/32"]},
    "eno1": {"vlans": [{"id": 110, "addresses": ["10.40.0.12/24"]}]},
}
AS_FIELDS = [
    {
        "interface": "enp4s0",
        "mtu": 9000,
        "addresses": ["10.20.0.12/24"],
        "routes": [{"network": "10.21.0.0/16", "gateway": "10.20.0.1"}],
        "vlans": [{"vlanId": 30, "mtu": 1400, "addresses": ["10.30.0.12/24"]}],
    },
    {"deviceSelector": {"hardwareAddr": "bc:24:11:00:00:02"}, "dhcp": True, "dhcpOptions": {"routeMetric": 2048}},
    {
        "interface": "bond1",
        "bond": {
            "deviceSelectors": [{"busPath": "0000:18:00.0"}, {"busPath": "0000:18:00.1"}],
            "mode": "active-backup",
            "miimon": 100,
        },
    },
    {"interface": "br0", "bridge": {"interfaces": ["enp5s0"], "stp": {"enabled": True}}},
    {"interface": "dummy0", "dummy": True, "addresses": ["169.254.20.10/32"]},
    {"interface": "eno1", "vlans": [{"vlanId": 110, "addresses": ["10.40.0.12/24"]}]},
]
AS_DOCUMENTS: list[tuple[str, str, dict[str, Any]]] = [
    ("LinkConfig", "enp4s0", {"mtu": 9000, "addresses": [{"address": "10.20.0.12/24"}]}),
    ("VLANConfig", "enp4s0.30", {"parent": "enp4s0", "vlanID": 30, "mtu": 1400}),
    ("LinkAliasConfig", "office", {"selector": {"match": 'mac(link.hardware_addr) == "bc:24:11:00:00:02"'}}),
    ("LinkConfig", "office", {}),
    ("DHCPv4Config", "office", {"routeMetric": 2048}),
    ("LinkAliasConfig", "bond1-port0", {"selector": {"match": 'link.bus_path == "0000:18:00.0"'}}),
    ("LinkAliasConfig", "bond1-port1", {"selector": {"match": 'link.bus_path == "0000:18:00.1"'}}),
    ("BondConfig", "bond1", {"links": ["bond1-port0", "bond1-port1"], "bondMode": "active-backup"}),
    ("BridgeConfig", "br0", {"links": ["enp5s0"], "stp": {"enabled": True}}),
    ("DummyLinkConfig", "dummy0", {"addresses": [{"address": "169.254.20.10/32"}]}),
    ("VLANConfig", "eno1.110", {"parent": "eno1", "vlanID": 110}),
]


def with_links(**changes: Any) -> dict[str, Any]:
    """Return the changes for a stack whose last node has all of ``LINKS``."""
    *others, last = raw(**BARE_METAL)["nodes"]
    return {**BARE_METAL, "network__interface": "eno1", "nodes": [*others, {**last, "otherLinks": LINKS}], **changes}


def link_documents(changes: dict[str, Any]) -> list[dict[str, Any]]:
    """Return the documents that the additional links patch renders."""
    topology = stack(**changes)
    (patch,) = (
        candidate for candidate in rendered(topology, topology.nodes[-1].name) if "23-other" in str(candidate.file)
    )
    return [document for document in yaml.safe_load_all(patch.text) if document]


def test_links_render_as_interfaces_up_to_contract_1_13() -> None:
    assert link_documents(with_links(versions=IN_FIELDS)) == [{"machine": {"network": {"interfaces": AS_FIELDS}}}]


def test_links_render_as_documents_from_contract_1_14() -> None:
    documents = link_documents(with_links())
    assert [(document["kind"], document["name"]) for document in documents] == [
        (kind, name) for kind, name, _ in AS_DOCUMENTS
    ]
    for document, (*_, expected) in zip(documents, AS_DOCUMENTS, strict=True):
        assert expected.items() <= document.items()


def test_vlan_on_a_long_port_name_is_shortened() -> None:
    link = {"name": "enp65s0f0np0", "vlan": {"id": 110}}
    changes = {**BARE_METAL, "platform": {"kind": "bare-metal", "link": link}}
    topology = stack(**{**changes, "network__interface": None})
    text = "\n---\n".join(patch.text for patch in rendered(topology, topology.nodes[0].name))
    documents = {document["kind"]: document for document in yaml.safe_load_all(text) if document and "kind" in document}
    assert documents["VLANConfig"]["name"] == documents["Layer2VIPConfig"]["link"] == "enp6a64b45.110"


@pytest.mark.parametrize(
    ("library", "versions"),
    [("1.13.9", CONTRACT_1_13), (str(LIBRARIES[DEFAULT_TALOS.contract]).removeprefix("v"), DEFAULT)],
)
@pytest.mark.needs("talos-library")
def test_talos_library_accepts_additional_links(library: str, versions: Any, tmp_path: Path) -> None:
    changes = with_links(versions=versions)
    before = errors_and_warnings(tmp_path / "without", {}, **{**changes, "nodes": raw(**BARE_METAL)["nodes"]})
    assert errors_and_warnings(tmp_path / "with", {}, **changes) == before == ((), before[1])
    topology = stack(**changes)
    node = topology.nodes[-1]
    text = generate_configuration(generate_args(topology, node, rendered(topology, node.name), placeholder_bundle()))
    (answer,) = query_library(library, [{"read": text, "modes": ["metal"]}])
    assert answer["judgements"]["metal"] == {}, answer
