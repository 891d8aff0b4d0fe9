"""The findings of `talos-stacks status` for nodes that are open to the Internet."""

import pytest

from talos_stacks.engine.status.collect import OpenPorts, findings
from talos_stacks.lifecycle.health.cluster import NodeReport
from talos_stacks.topology import load
from tests.topology.stacks import valid


def test_exposed_node_in_maintenance_mode_is_flagged() -> None:
    topology = load(valid("scaleway"))
    reports = {"cp-01": NodeReport(), "worker-01": NodeReport(maintenance=True)}
    risk = "worker-01: is in maintenance mode, and accepts a machine config from anyone who finds its port"
    all_open = dict.fromkeys(("172.16.20.11", "172.16.20.21"), "2026-08-01T10:00:00Z")
    exposed, flagged = findings("demo", topology, OpenPorts(all_open), reports)
    assert exposed.startswith("open to the whole Internet since 2026-08-01T10:00:00Z: cp-01, worker-01; ")
    assert exposed.endswith("`talos-stacks recover --stack demo`")
    assert flagged == risk
    assert risk not in findings("demo", topology, OpenPorts({"172.16.20.11": "2026-08-01T10:00:00Z"}), reports)


@pytest.mark.parametrize(("sources", "is_finding"), [(["198.51.100.7/32"], False), (["0.0.0.0/0"], True), (None, True)])
def test_ports_that_are_meant_to_be_open_are_a_finding_only_if_anyone_can_use_them(sources, is_finding) -> None:
    raw = valid("scaleway", lambda raw: raw["platform"].update(talosApi={"open": True}))
    topology = load(raw | ({"firewall": {"talosApi": sources}} if sources else {}))
    found = findings("demo", topology, OpenPorts({"172.16.20.11": "2026-08-01T10:00:00Z"}), {"cp-01": NodeReport()})
    assert len(list(found)) == is_finding
