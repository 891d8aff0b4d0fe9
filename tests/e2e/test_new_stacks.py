"""The stack that `new` writes on each platform, taken through the printed steps by a user outside any cloud."""

import copy
import os
import re
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
import yaml

from talos_stacks.clients.talos import tls
from talos_stacks.core.internal_variables import MANAGED_PORT_FORWARDS
from tests.cli.new_answers import GATEWAY, GUIDES, OUTSIDE, PLATFORMS, VARIANTS, arguments
from tests.docs.outputs import assert_documented
from tests.e2e.support.new_stack import CONTROL_PLANE_PORT, VIP_PORT, WORKER, WORKER_PORT, new_stack, open_ports
from tests.e2e.support.rehearsal import next_patch
from tests.waiting import eventually

pytestmark = [pytest.mark.stack, pytest.mark.exhaustive]

STRANGER = "192.0.2.99"


async def is_reachable(address: str, port: int, source: str = "") -> bool:
    """Return whether a TLS server answers, to the workstation or to another source address."""
    with suppress(OSError), socket.create_connection((address, port), 5, (source, 0)) as connection:
        tls.insecure_context().wrap_socket(connection).close()
        return True
    return False


@pytest.mark.parametrize(
    ("platform", "is_outside", "plan", "summary", "status"),
    [
        ("bare-metal", False, "bare-metal-plan", "bare-metal-up", "bare-metal-status"),
        ("proxmox", False, "proxmox-plan", "proxmox-up", "proxmox-status"),
        ("openstack", True, "openstack-plan", "openstack-up", "openstack-status"),
        ("scaleway", True, "scaleway-plan", "scaleway-up", None),
    ],
    ids=["bare-metal", "proxmox", "openstack", "scaleway"],
)
def test_printed_steps_lead_to_the_cluster_in_the_guide(
    platform: str, is_outside: bool, plan: str, summary: str, status: str | None, tmp_path: Path
) -> None:
    with new_stack(tmp_path, platform, **GUIDES[platform]) as (lab, steps):
        assert steps == [["up"]]
        if platform == "bare-metal":
            assert_documented("bare-metal-doctor", lab.cli_result("doctor").stdout)
        output = lab.cli("up", "--yes")
        assert_documented(plan, output)
        assert_documented(summary, output)
        assert [machine["joined"] for machine in lab.machines().values()] == [True] * 4
        assert lab.call(is_reachable, lab.topology["nodes"][0]["address"], 50000) is not is_outside
        assert lab.journal("violation") == []
        if status:  # On Scaleway, the gateway has closed its ports again, so `status` would reach no node.
            assert_documented(status, lab.cli("status"))
        if platform == "bare-metal":
            lab.topology["versions"]["talos"] = next_patch(lab.topology["versions"]["talos"])
            lab.write()
            assert_documented("deploy-preview", lab.cli_result("preview").stdout)


@pytest.mark.parametrize(("platform", "answers"), VARIANTS.values(), ids=VARIANTS)
def test_rehearsal_has_no_warning(platform: str, answers: dict[str, str], tmp_path: Path) -> None:
    def run(*words: str) -> subprocess.CompletedProcess[str]:
        command = [sys.executable, "-m", "talos_stacks.cli", *words]
        environment = {**os.environ, "LAB_HOME": str(tmp_path / "lab")}
        return subprocess.run(
            command, stdin=subprocess.DEVNULL, env=environment, capture_output=True, text=True, check=False
        )

    project = str(tmp_path / "mine")
    assert run("new", project, *arguments(platform, **{"controlplanes": "10.20.0.111", **answers})).returncode == 0
    try:
        result = run("rehearse", "--project", project, "--stack", "mine")
    finally:
        run("lab", "down", "--project", project, "--stack", "mine")
    output = result.stdout + result.stderr
    assert result.returncode == 0, output
    assert [line for line in output.splitlines() if re.search(r"\bwarnings?\b", line, re.IGNORECASE)] == [], output


def test_scaleway_node_in_maintenance_mode_admits_no_stranger(tmp_path: Path) -> None:
    gateway, workstation = PLATFORMS["scaleway"]["platform.gateway.address"], "198.51.100.9"
    with new_stack(tmp_path, "scaleway", **{"platform.talosApi.open": "true"}) as (lab, _):
        lab.cli("up", "--yes")
        for sources in lab.topology["firewall"].values():
            sources.append(f"{workstation}/32")
        lab.save()
        boots = len(lab.journal("boot"))
        lab.cli("up", "--yes")
        assert len(lab.journal("boot")) == boots

        lab.cli("reset", WORKER, "--yes")
        eventually(lambda: lab.machines()[WORKER]["stage"] == "maintenance", what="maintenance mode")
        assert not lab.call(is_reachable, gateway, WORKER_PORT)
        # This reopens the port, and leaves it as a killed command would.
        lab.command("env", f"{MANAGED_PORT_FORWARDS}=yes", "pulumi", "up", "-r", "--yes", "--target", "**PatRule::*")
        assert lab.call(is_reachable, gateway, WORKER_PORT, workstation)
        assert not lab.call(is_reachable, gateway, WORKER_PORT, STRANGER)
        lab.cli("recover")
        assert not lab.call(is_reachable, gateway, WORKER_PORT)

        lab.cli("up", "--refresh", "--yes")
        assert lab.machines()[WORKER]["joined"] and lab.call(is_reachable, gateway, WORKER_PORT)
        assert lab.steps() == {} and lab.journal("violation") == []


def test_openstack_cluster_is_operated_from_outside(tmp_path: Path) -> None:
    with new_stack(tmp_path, "openstack", **OUTSIDE) as (lab, _):
        newest = lab.topology["versions"]["talos"]
        lab.topology["versions"]["talos"] = _older_patch(newest)
        lab.save()
        lab.cli("up", "--yes")
        everything = {CONTROL_PLANE_PORT, WORKER_PORT, VIP_PORT, 40111}
        assert open_ports(lab) == everything
        assert yaml.safe_load(lab.kubeconfig())["clusters"][0]["cluster"]["server"] == f"https://{GATEWAY}:{VIP_PORT}"
        for port in (WORKER_PORT, VIP_PORT):
            assert lab.call(is_reachable, GATEWAY, port)
            assert not lab.call(is_reachable, GATEWAY, port, STRANGER)
        lab.cli("status")

        lab.cli("reset", WORKER, "--yes")
        assert open_ports(lab) == everything - {WORKER_PORT}
        lab.cli("up", "--refresh", "--yes")
        assert lab.machines()[WORKER]["joined"] and open_ports(lab) == everything

        lab.topology["nodes"].append(lab.node(WORKER) | {"name": "added", "address": "10.20.0.122"})
        lab.topology["versions"]["talos"] = newest
        lab.save()
        lab.cli("up", "--yes")
        lab.cli("replace", WORKER, "--yes")
        lab.cli("status")
        assert open_ports(lab) == everything | {50122}

        lab.cli("destroy", "--yes")
        assert open_ports(lab) == set() and lab.journal("violation") == []


def test_openstack_update_that_failed_without_forwards_resumes_with_them(tmp_path: Path) -> None:
    with new_stack(tmp_path, "openstack", **OUTSIDE) as (lab, _):
        wanted = copy.deepcopy(lab.topology)
        del lab.topology["firewall"], lab.topology["platform"]["gateway"], lab.topology["platform"]["talosApi"]
        lab.topology["rollout"] = {"timeout": 60}
        lab.save()
        outside = "{pid}:{outside}".format(**lab.run.settings())
        enter = (sys.executable, "-m", "talos_stacks.simulator.networking.namespace", outside)
        up = (sys.executable, "-m", "talos_stacks.cli", "up", "--yes", "--project", str(lab.project))
        result = subprocess.run([*enter, *up], env=lab.run.environment(), capture_output=True, text=True, check=False)
        assert (
            result.returncode and "from outside the cloud, set platform.talosApi.open" in result.stdout + result.stderr
        )

        lab.topology = wanted
        lab.save()
        lab.cli("up", "--yes")
        assert lab.machines()[WORKER]["joined"] and not lab.call(is_reachable, GATEWAY, WORKER_PORT, STRANGER)


def test_guest_agent_comes_only_with_a_new_openstack_server(tmp_path: Path) -> None:
    with new_stack(tmp_path, "openstack") as (lab, _):
        with_agent = lab.topology.pop("images")["default"]
        lab.save()
        lab.cli("up", "--yes")
        lab.topology["images"] = {"default": with_agent}
        lab.save()
        assert f"run `talos-stacks replace {WORKER}`" in lab.cli("up", "--yes", fails=True)

        lab.topology["images"] = {"agent": with_agent}
        lab.node(WORKER)["image"] = "agent"
        lab.save()
        lab.cli("replace", WORKER, "--yes")
        assert lab.steps() == {}

        for extensions in ([], with_agent["extensions"]):  # The server keeps its device.
            lab.topology["images"] = {"agent": {"extensions": extensions}}
            lab.save()
            lab.cli("up", "--yes")


def _older_patch(version: str) -> str:
    minor, _, patch = version.rpartition(".")
    return f"{minor}.{int(patch) - 1}"
