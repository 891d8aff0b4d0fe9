"""The life cycle of servers with a BMC, against sushy-tools' Redfish emulator."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.docs.outputs import assert_documented
from tests.e2e.support.killing import kill_and_recover
from tests.e2e.support.leaks import leftover_files
from tests.e2e.support.rehearsal import CHECKOUT, LONGEST_RUN, Rehearsal
from tests.leak_search import fragments, leaks
from tests.pipelines.gitlab import commit, git
from tests.waiting import eventually

pytestmark = pytest.mark.stack

CONTROL_PLANE, WORKER = "controlplane-01", "worker-01"
BOOT = ["insert", "Cd", "On"]
INSTALL = ["Hdd", "eject"]
"""The emulator keeps a one-time boot override, so the update resets it."""


def server(name: str, octet: int, **bmc: object) -> dict[str, object]:
    return {
        "name": name,
        "role": name.partition("-")[0],
        "address": f"127.0.10.{octet}",
        "installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2"},
        "bmc": {"url": f"https://{name}.bmc.invalid", **bmc},
    }


@pytest.fixture
def stack(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Rehearsal]:
    """A control plane node with DHCP and a worker without. The lab has not started."""
    monkeypatch.setenv("CI", "")  # in CI, no lock is known to be stale
    rehearsal = Rehearsal(tmp_path)
    rehearsal.topology["allowSchedulingOnControlPlanes"] = True
    rehearsal.topology["nodes"] = [server(CONTROL_PLANE, 11), server(WORKER, 21, dhcp=False)]
    rehearsal.write()
    yield rehearsal
    rehearsal.down()


def actions(stack: Rehearsal, name: str, since: int = 0) -> list[str]:
    """Return what a machine's BMC was told to do."""
    return [it["what"] for it in stack.journal()[since:] if (it["event"], it["machine"]) == ("bmc-action", name)]


def assert_joined(stack: Rehearsal) -> None:
    eventually(lambda: all(machine["joined"] for machine in stack.machines().values()), what="every node to join")
    assert stack.journal("violation") == stack.journal("defect") == []


@pytest.mark.exhaustive
def test_servers_are_booted_replaced_and_powered_off(stack: Rehearsal) -> None:
    stack.start()
    output = preview = stack.pulumi("preview", "--non-interactive")
    assert all(f"{it['name']} ({it['address']}): the server at" in preview for it in stack.topology["nodes"])
    assert stack.journal("bmc-request") == []

    stack.power(WORKER, "on")  # it boots nothing
    output += (rejected := stack.cli("up", "--yes", fails=True))
    assert "it was left alone" in rejected and f"--power-cycle {WORKER}" in rejected
    assert stack.journal("bmc-action") == []

    output += stack.cli("up", "--yes", "--power-cycle", WORKER)
    assert actions(stack, CONTROL_PLANE) == [*BOOT, *INSTALL]
    assert actions(stack, WORKER) == ["ForceOff", *BOOT, *INSTALL]
    for name in (CONTROL_PLANE, WORKER):
        events = [it.get("what", it["event"]) for it in stack.journal() if it["machine"] == name]
        assert events.index("Hdd") < events.index("configuration") < events.index("installed") < events.index("eject")
    assert_joined(stack)

    since = len(stack.journal())
    output += stack.up("--expect-no-changes")
    assert stack.machines_with("bmc-request", since) == []

    stack.power(WORKER, "off")  # the ISO will load the config on its disk
    output += stack.cli("replace", WORKER, "--yes")
    assert [action for action in actions(stack, WORKER, since) if action != "eject"] == [*BOOT, *BOOT, "Hdd"]
    assert stack.machines_with("wiped", since) == stack.machines_with("installed", since) == [WORKER]
    assert (actions(stack, WORKER)[-1], actions(stack, CONTROL_PLANE, since)) == ("eject", [])
    assert_joined(stack)

    stack.node(WORKER)["retire"] = True
    stack.save()
    output += (retired := stack.up())
    assert "treating the machine as dead" not in retired
    eventually(lambda: stack.machines()[WORKER]["stage"] == "off", what="the retired server to power off")

    password = stack.command("pulumi", "config", "get", "bmcPassword").strip()
    exposed = [("the output", output.encode()), *leftover_files(stack.run.folder, stack.project)]
    assert password and leaks(dict.fromkeys(fragments(password), "the password"), exposed) == []


def test_discover_boots_servers_and_doctor_checks_their_bmcs(stack: Rehearsal) -> None:
    stack.start()
    stack.power(WORKER, "on")
    checks = json.loads(stack.cli_result("doctor", "--output", "json").stdout)
    off, on = (check for check in checks if check["name"] == "bmc")
    assert off["state"] == "good" and "powered off" in off["message"]
    assert on["state"] == "bad" and f"--power-cycle {WORKER}" in on["hint"]

    for node in stack.topology["nodes"]:
        del node["installDisk"]
    stack.save()
    assert "it was left alone" in stack.cli("discover", "--boot", "--write", fails=True)
    assert stack.journal("bmc-action") == []

    stack.power(WORKER, "off")
    assert_documented("redfish-discover", stack.cli("discover", "--boot", "--write"))
    assert actions(stack, CONTROL_PLANE) == actions(stack, WORKER) == BOOT
    assert stack.machines_with("wiped", 0) == stack.machines_with("configuration", 0) == []
    stack.cli("check")
    assert_documented("redfish-doctor", stack.cli_result("doctor").stdout)


@pytest.mark.exhaustive
def test_update_installs_from_the_iso_of_discover_and_ejects_it(stack: Rehearsal) -> None:
    stack.start()
    for node in stack.topology["nodes"]:
        del node["installDisk"]
    stack.save()
    stack.cli("discover", "--boot", "--write")
    stack.cli("up", "--yes")
    assert actions(stack, CONTROL_PLANE) == actions(stack, WORKER) == [*BOOT, *INSTALL]
    assert_joined(stack)


@pytest.mark.exhaustive
def test_update_that_is_killed_during_the_boot_resumes_without_booting_again(stack: Rehearsal) -> None:
    stack.start()
    for name in (CONTROL_PLANE, WORKER):
        stack.fault(name, "reboot-late", seconds=1000)
    kill_and_recover(stack, "power-on", 2)
    for name in (CONTROL_PLANE, WORKER):
        stack.clear(name, "reboot-late")
    stack.up()
    assert actions(stack, CONTROL_PLANE) == actions(stack, WORKER) == [*BOOT, *INSTALL]
    assert_joined(stack)


@pytest.mark.exhaustive
def test_bmc_of_a_running_node_is_left_alone_and_its_retired_server_rejoins(stack: Rehearsal) -> None:
    bmcs = [node.pop("bmc") for node in stack.topology["nodes"]]
    stack.write()
    stack.start()
    stack.up()
    since = len(stack.journal())
    for node, bmc in zip(stack.topology["nodes"], bmcs, strict=True):
        node["bmc"] = {"url": bmc["url"], "powerOff": True}
    stack.save()
    stack.up()
    assert not {"bmc-request", "configuration", "reboot"} & {it["event"] for it in stack.journal()[since:]}

    stack.node(WORKER)["retire"] = True
    stack.save()
    stack.up()
    eventually(lambda: stack.machines()[WORKER]["stage"] == "off", what="the retired server to power off")
    assert stack.machines()[WORKER]["installed"]

    since = len(stack.journal())
    del stack.node(WORKER)["retire"]
    stack.save()
    assert "already on its disk" not in stack.up()
    stack.up("--expect-no-changes")
    assert actions(stack, WORKER, since) == [*BOOT, "ForceOff", "eject", *BOOT, *INSTALL]
    assert stack.machines_with("wiped", since) == stack.machines_with("installed", since) == [WORKER]
    assert_joined(stack)


@pytest.mark.exhaustive
def test_rehearsal_boots_only_the_server_that_the_change_adds(stack: Rehearsal) -> None:
    worker = stack.topology["nodes"].pop()
    stack.write()
    git(stack.project, "init", "--quiet")
    commit(stack.project)
    stack.topology["nodes"].append(worker)
    stack.write()
    command = [sys.executable, "-m", "talos_stacks.cli", "rehearse", "--project", str(stack.project), "--stack", "lab"]
    environment = os.environ | {"LAB_HOME": str(stack.run.home)}
    result = subprocess.run(command, cwd=CHECKOUT, env=environment, capture_output=True, text=True, timeout=LONGEST_RUN)
    assert result.returncode == 0 and "The change from HEAD" in result.stdout, result.stdout + result.stderr
    assert actions(stack, CONTROL_PLANE) == actions(stack, WORKER) == [*BOOT, *INSTALL]
    assert_joined(stack)
