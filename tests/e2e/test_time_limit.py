"""An update stops between two nodes at its time limit, and the next one continues."""

import pytest

from talos_stacks.lifecycle.rollout.order import STOP_AFTER
from tests.docs.outputs import assert_documented
from tests.e2e.support.kubernetes_api import node_leftovers
from tests.e2e.support.new_stack import open_ports
from tests.e2e.support.patches import node_label
from tests.e2e.support.rehearsal import UP, Rehearsal
from tests.e2e.support.small import OPEN_FORWARDS, small_cluster
from tests.e2e.support.time_limit import day_passes_at, install_clock
from tests.e2e.support.upgrades import CONTROL_PLANES, NODES, WORKERS, assert_converged, set_talos_version
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]


def stopped_command(lab: Rehearsal, *options: str, limit: str = "2h") -> str:
    result = lab.cli_result("up", "--yes", "--stop-after", limit, *options)
    output = result.stdout + result.stderr
    assert result.returncode == 3 and "error" not in output, output
    return output


def stopped_pulumi(lab: Rehearsal, *options: str, limit: str = "2h") -> str:
    output = lab.command("env", f"{STOP_AFTER}={limit}", "pulumi", *UP, *options, fails=True)
    assert "time limit reached: stopped before changing" in output and "Traceback" not in output, output
    return output


def labeled(lab: Rehearsal) -> list[str]:
    return sorted(name for name, config in lab.configurations().items() if "window" in config)


def test_upgrade_takes_three_windows(rehearsal: Rehearsal) -> None:
    lab = rehearsal
    install_clock(lab)
    lab.topology["rollout"] = {"workersAtOnce": 2}
    lab.save()
    lab.start()
    assert "ignores the time limit" in lab.command("env", f"{STOP_AFTER}=0s", "pulumi", *UP)
    lab.patch("all/70-test.yaml", node_label("window", "sunday"))
    start = set_talos_version(lab, NEXT_TALOS_PATCH)
    lab.save_plan()

    with day_passes_at(lab, "reboot"):
        output = stopped_command(lab, "--plans", str(lab.run.folder))
    (first,) = lab.machines_with("reboot", start)
    assert labeled(lab) == [first]
    assert lab.call(node_leftovers, lab.kubeconfig()) == {name: [] for name in NODES}

    with day_passes_at(lab, "reboot"):
        assert WORKERS[1] in stopped_pulumi(lab)
    assert labeled(lab) == sorted(lab.machines_with("reboot", start)) and len(labeled(lab)) == 2

    lab.up()
    assert sorted(lab.machines_with("reboot", start)) == NODES
    assert_converged(lab)
    assert_documented("up-time-limit", output)


def test_kubernetes_upgrade_pauses_before_it_begins_and_before_the_kubelets(rehearsal: Rehearsal) -> None:
    install_clock(rehearsal)
    rehearsal.topology["nodes"] = [rehearsal.node(CONTROL_PLANES[0]), rehearsal.node(WORKERS[0])]
    rehearsal.save()
    with rehearsal.deployed() as lab:
        lab.topology["versions"]["kubernetes"] = NEXT_KUBERNETES_PATCH
        lab.save()
        since = len(lab.journal())
        stopped_pulumi(lab, limit="0s")
        assert lab.machines_with("configuration", since) == []
        with day_passes_at(lab, "configuration"):
            assert f"{CONTROL_PLANES[0]}: its control plane runs Kubernetes" in " ".join(stopped_command(lab).split())
        assert set(lab.machines_with("configuration", since)) == {CONTROL_PLANES[0]}
        lab.up()
        assert_converged(lab)


def test_vms_are_resized_replaced_and_retired_across_windows_with_closed_ports(rehearsal: Rehearsal) -> None:
    install_clock(rehearsal)
    rehearsal.topology = small_cluster("scaleway") | OPEN_FORWARDS
    rehearsal.topology["platform"] |= {"talosApi": {"open": "during-up"}}
    nodes = rehearsal.topology["nodes"]
    nodes.append(nodes[1] | {"name": "small-worker-2", "address": "10.30.0.122"})
    workers = [node["name"] for node in nodes[1:]]
    rehearsal.save()
    with rehearsal.deployed() as lab:
        for name in workers:
            lab.node(name)["type"] = "PRO2-XS"
        lab.save()
        with day_passes_at(lab, "node-cordoned") as since:
            stopped_pulumi(lab)
        assert len(set(lab.machines_with("node-cordoned", since))) == 1 and open_ports(lab) == set()
        with day_passes_at(lab, "node-cordoned"):  # The limit passes during the last node, and no refresh is needed.
            lab.command("env", f"{STOP_AFTER}=2h", "pulumi", *UP)
        assert set(lab.machines_with("node-cordoned", since)) == set(workers)

        servers = [item["urn"] for item in lab.state() if ":Server::small-worker" in item["urn"]]
        with day_passes_at(lab, "node-cordoned") as since:
            stopped_command(lab, *(f"--replace={urn}" for urn in servers))
        assert lab.machines_with("reset", since) == lab.machines_with("kubelet-joined", since) == workers[:1]
        assert open_ports(lab) == set()

        lab.node(workers[1])["retire"] = True
        lab.save()
        assert workers[1] in stopped_command(lab, "--skip-preview", limit="0s")
        assert lab.machines_with("reset", since) == workers[:1]
        lab.up()
        assert lab.machines_with("reset", since) == workers and lab.steps() == {}
