"""The gateway port that stays open for kubectl: its record in the state, and the load balancer's access rule."""

import pulumi
import pytest

from talos_stacks.state import StateIndex
from talos_stacks.state.scaleway import open_kubernetes_port
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import LOAD_BALANCERS, small_cluster

pytestmark = pytest.mark.slow


def cluster(talos="during-up", *, kubernetes=True):
    raw = small_cluster("scaleway")
    raw["platform"] |= {"loadBalancer": "LB-S", "talosApi": {"open": talos}, "kubernetesApi": {"open": kubernetes}}
    raw["firewall"] = {"talosApi": "198.51.100.7/32", "kubernetesApi": ["198.51.100.9/32", "192.0.2.0/24"]}
    raw["firewall"] |= LOAD_BALANCERS
    return raw | {"apiServer": {"loadBalancers": ["10.30.0.5"]}, "endpoint": "https://10.30.0.5:6443"}


@pytest.fixture(scope="module")
def deployed(tmp_path_factory):
    deployment = Deployment(Site("scaleway", tmp_path_factory.mktemp("site")))
    deployment.up(cluster())
    return deployment


@pytest.fixture
def stack(deployed, tmp_path):
    return deployed.copy(tmp_path)


def open_port(stack):
    return open_kubernetes_port(StateIndex(stack.state.values()))


def test_load_balancer_behind_the_open_port_admits_only_the_clients_of_the_firewall(stack):
    (rule,) = stack.resource("Frontend", "api")["inputs"]["acls"]
    assert rule["action"]["type"] == "deny" and rule["match"]["invert"]
    assert rule["match"]["ipSubnets"] == ["10.30.0.0/24", "10.244.0.0/16", "198.51.100.9", "192.0.2.0/24"]
    assert open_port(stack) == 40005


@pytest.mark.parametrize("changed", [cluster(True), cluster(False, kubernetes=False)])
def test_open_port_is_closed_before_another_mode_takes_over(stack, changed):
    with pytest.raises(pulumi.RunError, match=r"port 40005.*with during-up and without platform\.kubernetesApi"):
        stack.preview(changed)
    stack.up(cluster(kubernetes=False))
    stack.up(changed)
    assert open_port(stack) is None


def test_repair_from_the_private_network_leaves_the_port_alone(stack):
    assert stack.up(cluster(False)) == []
    assert open_port(stack) == 40005
