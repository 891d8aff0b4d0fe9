"""What `talos-stacks status` says of machines that are open to the Internet."""

from talos_stacks.cli.status.gateway import Opened, findings
from talos_stacks.clients.talos.node_status import Report
from talos_stacks.topology import load
from tests.topology.stacks import valid


def test_a_machine_in_maintenance_mode_behind_an_open_port_is_named_as_a_risk() -> None:
    topology = load(valid("scaleway"))
    reports = {"cp-01": Report(), "worker-01": Report(maintenance=True)}
    risk = "worker-01: takes its configuration from anybody who finds its port"
    everywhere = dict.fromkeys(("172.16.20.11", "172.16.20.21"), "2026-08-01T10:00:00Z")
    open_, named = findings("demo", topology, Opened(everywhere), reports)
    assert open_.startswith("open to the whole Internet since 2026-08-01T10:00:00Z: cp-01, worker-01; `make recover")
    assert named == risk
    assert risk not in findings("demo", topology, Opened({"172.16.20.11": "2026-08-01T10:00:00Z"}), reports)
