"""A node that is added to an imported cluster, whose only node has its links in its own patch folder."""

import shutil

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.network import check_static_address

from tests.components.changes.small_stacks import Small, assert_reports
from tests.components.changes.support import PLATFORM, deployed_resources, read_state, warnings
from tests.documents import document
from tests.migration.talos.clusters import NAME, STATIC, OlderCluster, configurations
from tests.migration.talos.imported import import_example
from tests.migration.talos.journey import new_worker

pytestmark = pytest.mark.slow

SELECTED = STATIC.replace("interface: eth0", "deviceSelector: {{physical: true}}").replace("{more}", "")
ON_DHCP = "machine: {{network: {{interfaces: [{{deviceSelector: {{physical: true}}, dhcp: true}}]}}}}"


def import_one_node(links, folder):
    return import_example({"cp-1": configurations(OlderCluster(own=(links, NAME)))["cp-1"]}, folder)


def warnings_for_new_worker(imported, **keys):
    plan = imported.plan(lambda cluster: cluster["nodes"].append(new_worker(cluster) | keys))
    return warnings(StackChange(read_state(deployed_resources(imported.plan())), plan, PLATFORM))


@pytest.mark.parametrize("fix", ["copy the links", "remove customLinks"])
def test_new_node_without_the_links_of_its_peer_is_told_how_to_get_them(fix, tmp_path):
    imported = import_one_node(SELECTED, tmp_path)
    (warning,) = warnings_for_new_worker(imported)
    assert "no patch gives added the address 10.1.0.12, so it depends on DHCP, unlike cp-1" in warning
    assert "copy the links of cp-1 to patches/node/added/, or remove customLinks" in warning
    if fix == "copy the links":
        shutil.copytree(imported.patches / "node/cp-1", imported.patches / "node/added")
    assert warnings_for_new_worker(imported, customLinks=fix == "copy the links") == []


def test_new_node_may_use_dhcp_like_its_peer(tmp_path):
    assert warnings_for_new_worker(import_one_node(ON_DHCP, tmp_path)) == []


IMPORTED, CUSTOM = {"secrets": {"importFrom": "secrets.yaml"}}, {"customLinks": True}
DHCP = {"node/w2/70-dhcp.yaml": document("DHCPv4Config", name="eth0")}
OTHER_ADDRESS = DHCP | {
    "node/w2/70-link.yaml": document("LinkConfig", name="eth1", addresses=[{"address": "192.0.2.4/24"}])
}
ADDED = Small("cp1 w1 w2", IMPORTED, DHCP, w2=CUSTOM)


@pytest.mark.parametrize(
    ("old", "new", "state", "warning"),
    [
        ("cp1 w1", ADDED, {}, "depends on DHCP, unlike w1"),
        ("cp1 w1", Small("cp1 w1 w2", IMPORTED, OTHER_ADDRESS, w2=CUSTOM), {}, "depends on DHCP, unlike w1"),
        ("cp1 w1", ADDED, {"is_bootstrapped": False, "has_imported_secrets": True}, ""),
        ("cp1 w1 w2", ADDED, {}, ""),
        ("cp1", ADDED, {}, ""),
        ("cp1 w1", Small("cp1 w1 w2", {}, DHCP, w2=CUSTOM), {}, ""),
    ],
    ids=["DHCP", "other address", "unfinished import", "deployed", "new peer", "no import"],
)
def test_only_a_new_node_is_compared_and_only_with_deployed_peers(between, old, new, state, warning):
    assert_reports(check_static_address(between(Small(old), new, **state)), warning)
