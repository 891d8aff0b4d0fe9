"""Reaching a running cluster through a gateway's public addresses."""

from typing import Any

import pytest
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.network import check_gateway_certificates

from talos_stacks.machineconfig import Plan, make_plan
from tests.components.changes.small_stacks import HOLD, Small, assert_reports
from tests.components.changes.support import PLATFORM, ROOT, deployed_resources, errors, read_state
from tests.e2e.support.small import small_cluster

FIRST, SECOND = "203.0.113.20", "203.0.113.2"


def plan(address: str = "", *, is_open: bool = True, names: tuple[str, ...] = (), **platform: Any) -> Plan:
    cluster = small_cluster("openstack")
    cluster["firewall"] = {"talosApi": "198.51.100.7/32", "kubernetesApi": "198.51.100.7/32"}
    cluster["network"]["vip"] = "10.30.0.5"
    cluster["apiServer"] = {"certSANs": list(names)}
    if address:
        cluster["platform"] |= {"gateway": {"address": address}, "talosApi": {"open": is_open}, **platform}
    return make_plan(cluster, patches=ROOT / "patches")


def errors_between(old: Plan, new: Plan) -> list[str]:
    state = read_state(deployed_resources(old, contract=None, talos=None))
    return errors(StackChange(state, new, PLATFORM))


@pytest.mark.parametrize("old", ["", FIRST], ids=["added", "changed"])
def test_forwards_open_only_after_the_certificates_have_the_gateway(old: str) -> None:
    (error,) = errors_between(plan(old), plan(SECOND))
    assert error.startswith(f"platform.gateway.address: {SECOND} is not in the certificates of small-controlplane and")
    prepared = plan(SECOND, is_open=False)
    assert errors_between(plan(old), prepared) == []
    assert errors_between(prepared, plan(SECOND)) == []


def test_scaleway_gateway_is_not_replaced_by_an_update_that_goes_through_it() -> None:
    def scaleway(address: str, mode: object) -> Plan:
        cluster = small_cluster("scaleway")
        cluster["platform"]["gateway"]["address"] = address
        cluster["platform"]["talosApi"] = {"open": mode}
        return make_plan(cluster, patches=ROOT / "patches")

    deployed = scaleway(FIRST, "during-up")
    (error,) = errors_between(deployed, scaleway(SECOND, "during-up"))
    assert "is not in the certificates" in error and "inside the private network" in error
    assert errors_between(deployed, scaleway(SECOND, False)) == errors_between(deployed, deployed) == []


def test_floating_address_is_used_only_after_the_certificates_have_it() -> None:
    wanted = plan(FIRST, floatingAddress=SECOND)
    (error,) = errors_between(plan(FIRST), wanted)
    assert error.startswith(f"platform.floatingAddress: {SECOND} is not in the certificates of small-controlplane yet")
    assert errors_between(plan(FIRST, names=(SECOND,)), wanted) == []


FORWARDS = {
    "firewall": {"talosApi": "198.51.100.7/32", "kubernetesApi": "198.51.100.7/32"},
    "platform.gateway": {"address": FIRST},
    "platform.talosApi": {"open": True},
}


@pytest.mark.parametrize(
    ("worker", "state"), [(HOLD, {}), ({}, {"reset_nodes": {"w1"}}), ({}, {"replaced_nodes": {"w1"}})]
)
def test_node_that_gets_no_call_with_its_certificate_needs_no_name_in_it(between, worker, state) -> None:
    new = Small(keys=FORWARDS | {"platform.floatingAddress": SECOND}, kind="openstack", w1=worker)
    change = between(Small(kind="openstack"), new, **state)
    assert_reports(check_gateway_certificates(change), f"{FIRST} is not in the certificates of cp1 yet")
