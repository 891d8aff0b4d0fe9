"""An update uses neither an existing volume that differs from its entry, nor an image whose import has failed."""

import pulumi
import pytest

from talos_stacks.simulator.fake_providers.scaleway.cloud import LIMITS
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster
from tests.state_entries import machines_by_node, resource_kind, resource_name

pytestmark = pytest.mark.slow

WORKER, DATA = "small-worker", "small-worker-data"


def test_openstack_volume_of_another_size_is_not_grown_by_its_import(tmp_path):
    stack, cluster = Deployment(Site("openstack", tmp_path)), small_cluster("openstack")
    worker = cluster["nodes"][1]
    worker["volumes"] = {"data": {"size": 100}}
    stack.up(cluster)
    worker |= {"adopt": stack.resource("Instance", WORKER)["id"], "port": stack.resource("Port", WORKER)["id"]}
    worker["volumes"]["data"] = {"size": 101, "adopt": stack.resource("Volume", DATA)["id"]}
    stack.state = {urn: item for urn, item in stack.state.items() if resource_name(item) not in (WORKER, DATA)}
    error = rf"nodes\[1\].volumes.data.size: 101 does not match {DATA}, which has 100; use the existing value"
    with pytest.raises(pulumi.RunError, match=error):
        stack.up(cluster)
    stack.refresh()
    assert stack.resource("Volume", DATA)["outputs"]["size"] == 100


def test_scaleway_image_gets_no_instance_until_the_named_snapshot_is_imported_again(tmp_path, monkeypatch):
    stack, cluster = Deployment(Site("scaleway", tmp_path)), small_cluster("scaleway")
    with monkeypatch.context() as patch, pytest.raises(pulumi.RunError) as caught:
        patch.setenv(LIMITS, "import=0")
        stack.up(cluster)
    assert machines_by_node(stack.state.values()) == {}
    (snapshot,) = (item for item in stack.state.values() if resource_kind(item) == "Snapshot")
    assert f"state taint` with the URN of Snapshot {resource_name(snapshot)}, then `up`" in str(caught.value)
    stack.up(cluster, [snapshot["urn"]])
    assert len(machines_by_node(stack.state.values())) == 2
