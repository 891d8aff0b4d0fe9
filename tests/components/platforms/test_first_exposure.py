"""The first public address or port forward of a deployed stack needs a firewall, as that of a new stack does."""

import pulumi
import pytest

from talos_stacks.core import tokens
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

WAIVERS = {
    "waivers": [{"check": check, "reason": "a test"} for check in ("open-security-groups", "open-port-forwards")]
}
FIREWALL = {"firewall": {"talosApi": ["198.51.100.7/32"], "kubernetesApi": ["198.51.100.7/32"]}}
FLOATING = {"floatingAddress": "203.0.113.10"}
GATEWAY = {"gateway": {"address": "203.0.113.20"}}


def openstack(**platform):
    raw = small_cluster("openstack")
    raw["network"]["vip"] = "10.30.0.5"
    raw["platform"] |= platform
    return raw


def scaleway(**platform):
    raw = small_cluster("scaleway")
    raw["platform"] |= platform
    return raw


def with_ipv6(raw, prefix="2a01:4f8:1::"):
    raw["network"] |= {"nodes": ["10.30.0.0/24", f"{prefix}/64"], "gateway": ["10.30.0.2", f"{prefix}1"]}
    for number, node in enumerate(raw["nodes"], 10):
        node["address"] = [node["address"], f"{prefix}{number}"]
    return raw


def balanced(**platform):
    raw = small_cluster("openstack") | FIREWALL | {"apiServer": {"loadBalancers": ["10.30.0.5"]}}
    raw["platform"] |= {"loadBalancer": True, **platform}
    return raw | {"endpoint": "https://10.30.0.5:6443"}


CASES = {
    # The deployed stack, the exposed one, and the error.
    "floating IP": (openstack(), openstack(**FLOATING), "a route to platform.floatingAddress"),
    "gateway": (openstack(), openstack(**GATEWAY), "a route to platform.gateway"),
    "second kind": (openstack(**GATEWAY), openstack(**GATEWAY, **FLOATING), "a route to platform.floatingAddress"),
    "IPv6": (openstack(), with_ipv6(openstack()), "a node's public IPv6 address"),
    "load balancer": (balanced(), balanced(**FLOATING), "is on a load balancer"),
    "forwards during updates": (scaleway(), scaleway(talosApi={"open": "during-up"}), "through the port forwards"),
    "permanent forwards": (scaleway(), scaleway(talosApi={"open": True}), "through the port forwards"),
}


def deploy(stack, raw):
    """Run an update, and let the next preview see its configured nodes."""
    stack.applied = []
    stack.up(raw | WAIVERS)
    stack.applied = [entry for entry in stack.state.values() if tokens.BRING_UP in entry["urn"]]


@pytest.mark.parametrize("case", CASES)
def test_first_exposure_is_an_error_until_it_is_deployed(tmp_path, case):
    private, exposed, error = CASES[case]
    stack = Deployment(Site(exposed["platform"]["kind"], tmp_path, exposed))
    deploy(stack, private)
    with pytest.raises(pulumi.RunError, match=error):
        stack.preview(exposed)
    deploy(stack, exposed)
    assert stack.preview(exposed) == []
