"""The staging stack and its foundation on a simulated Scaleway, with a real object storage.

They come up as the files are. What follows is run from outside of the private network: machines are reached through
ports of the gateway, and through none that is shut.
"""

import json
import os
import re
import signal
import sys
from collections.abc import Iterator

import pytest

from talos_stacks.simulator import bringup, scaleway
from talos_stacks.simulator.fake_providers.scaleway.cloud import LIMITS
from talos_stacks.simulator.stackfile import read
from tests.e2e.support.killing import Seen, holder_of_the_lock, recover, started, watch
from tests.e2e.support.rehearsal import Rehearsal, first_json
from tests.waiting import eventually

pytestmark = pytest.mark.stack
DESTROY = (sys.executable, "-m", "talos_stacks.cli", "destroy")

REACHED = "import socket; socket.create_connection(('{}', {}), timeout=5)"


@pytest.fixture(scope="module")
def staging(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """What `make rehearse STACK=staging` brings up."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("staging"), "staging")
    try:
        assert bringup.up(rehearsal.run, read("staging", rehearsal.project), print) == 0
        yield rehearsal
    finally:
        rehearsal.down()


def open_ports(staging: Rehearsal) -> set[int]:
    """Return the ports of the gateway that are open now."""
    ports: set[int] = set()
    for entry in staging.journal():
        ports |= {entry["port"]} if entry["event"] == "port-opened" else set()
        ports -= {entry["port"]} if entry["event"] == "port-shut" else set()
    return ports


def test_the_files_as_they_are_make_a_cluster_that_another_run_leaves_alone(staging: Rehearsal) -> None:
    names = {node["name"] for node in staging.topology["nodes"]}
    eventually(lambda: {each["machine"] for each in staging.journal("kubelet-joined")} == names, what="every kubelet")
    assert staging.steps() == {} and staging.journal("violation") == []


@pytest.mark.exhaustive
def test_another_talos_and_another_patch_touch_no_instance_and_keep_its_image(staging: Rehearsal) -> None:
    staging.topology["versions"]["talos"] = "v1.13.8"
    staging.save()
    staging.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    steps = staging.steps()
    staging.topology["versions"]["talos"] = "v1.13.9"
    staging.save()
    (staging.project / "patches/all/70-maps.yaml").unlink()
    made = {name.split()[0] for name, op in steps.items() if op == "create"}
    assert made == {"ImageFile", "Snapshot", "Image"} and set(steps.values()) == {"create", "update"}
    assert {name.split()[0] for name in steps} - made == {"Release", "ConfigurationApply", "Manifests"}


@pytest.mark.exhaustive
def test_a_preview_says_what_becomes_of_an_instance_and_refuses_what_it_would_not_survive(
    staging: Rehearsal,
) -> None:
    node = staging.node("staging-system-01")
    before = dict(node)
    node["type"] = "PRO2-S"
    plane = staging.node("staging-controlplane-02")
    plane["rootVolume"] = {"size": 20, "type": "l_ssd"}
    staging.save()
    output = staging.pulumi("preview", "--non-interactive")
    assert "type: needs a reboot (staging-system-01)" in output
    assert "staging-controlplane-02 (172.16.20.12) leaves, and joins again as a new machine: its pods are" in output
    assert "staging-system-01 (172.16.20.21) leaves" not in output
    del plane["rootVolume"]
    del node["ephemeral"]
    staging.save()
    output = staging.pulumi("preview", "--non-interactive", fails=True)
    node.update(before)
    staging.save()
    assert "staging-system-01 would lose a volume while it runs, and Talos has it mounted" in output


@pytest.mark.exhaustive
def test_a_control_plane_whose_instance_is_replaced_leaves_etcd_before(staging: Rehearsal) -> None:
    name = "staging-controlplane-02"
    staging.node(name)["rootVolume"] = {"size": 20, "type": "l_ssd"}
    staging.save()
    since = len(staging.journal())
    staging.up()
    seen = [each for each in staging.journal()[since:] if name in (each["machine"], each.get("member"))]
    ends = {"etcd-left", "reset", "deleted", "etcd-voting"}
    assert [each["event"] for each in seen if each["event"] in ends] == ["reset", "etcd-left", "deleted", "etcd-voting"]
    assert staging.journal("violation") == []


def test_a_foundation_stays_while_a_cluster_stands_on_it(staging: Rehearsal) -> None:
    foundation = str(staging.foundation)
    before = {each["urn"] for each in staging.state("--stack", foundation)}
    output = staging.command(*DESTROY, "--stack", foundation, "--yes", fails=True)
    assert "a cluster stands on the private network fr-par/" in output and "(addresses there: 6 of staging)" in output
    assert "nothing was deleted. End it first: `talos-stacks destroy --stack staging`" in output
    assert {each["urn"] for each in staging.state("--stack", foundation)} == before


@pytest.fixture(scope="module")
def outside(staging: Rehearsal) -> None:
    """From now on runs come from outside the private network."""
    staging.topology["platform"]["talosApi"] = {"open": "during-up"}
    staging.engine = (sys.executable, "-m", "talos_stacks.pulumi_cli")  # as `make up` does
    staging.save()


@pytest.mark.usefixtures("outside")
def test_a_way_from_outside_changes_no_machine_and_who_reaches_none_sees_no_drift(staging: Rehearsal) -> None:
    assert staging.steps("--refresh") == {"talos-lifecycle machines": "update"}, "the provider alone"


@pytest.mark.usefixtures("outside")
def test_nobody_opens_ports_for_pulumi_alone_which_is_said_before_anything_is_done(staging: Rehearsal) -> None:
    said = staging.command("pulumi", "up", "--yes", "--skip-preview", "--non-interactive", fails=True)
    assert "1 fault; nothing was changed" in said and "run `make up STACK=staging`" in said


@pytest.mark.usefixtures("outside")
def test_ports_are_shut_after_a_run_that_fails(staging: Rehearsal) -> None:
    since = len(staging.journal("port-opened"))
    staging.topology["versions"]["contract"] = "v1.12"
    staging.save()
    staging.pulumi("up", "--yes", "--skip-preview", "--non-interactive", fails=True)
    staging.topology["versions"]["contract"] = "v1.13"
    staging.save()
    assert len(staging.journal("port-opened")) > since and open_ports(staging) == set()


def test_no_key_of_the_cloud_is_in_what_is_left(staging: Rehearsal) -> None:
    known = staging.pulumi("config", "get", "scalewaySecretKey").strip()
    assert len(known) == 36
    assert not [place for place, text in staging.printed() if known in text]


@pytest.fixture(scope="module")
def larger(staging: Rehearsal, outside: None) -> None:
    """The stack file has one machine more, with an image of its own."""
    staging.topology["images"]["plain"] = {}
    node = {"name": "staging-system-03", "role": "system", "address": "172.16.20.23", "type": "PRO2-XS"}
    staging.topology["nodes"].append({**node, "image": "plain"})
    staging.save()


@pytest.mark.exhaustive
@pytest.mark.usefixtures("larger")
def test_a_preview_of_a_new_machine_warns_of_a_route_that_somebody_took_away(staging: Rehearsal) -> None:
    for pushed in (False, True):
        with scaleway.made(staging.run).change() as state:
            (way,) = (each for each in state["things"].values() if each["kind"] == "gateway network")
            way["routes"] = pushed
        said = staging.pulumi("preview", "--non-interactive")
        assert ("platform.foundation: no gateway in fr-par-1 pushes a default route" in said) is not pushed
        assert "could not be checked" not in said


def snapshots(staging: Rehearsal) -> list[str]:
    """Return the names of what was imported."""
    things = json.loads((staging.run.folder / "scaleway.json").read_text())["things"].values()
    return [each["name"] for each in things if each["kind"] == "snapshot"]


@pytest.mark.usefixtures("larger")
@pytest.mark.parametrize("kind", [pytest.param("ImageFile", marks=pytest.mark.exhaustive), "Snapshot"])
def test_a_run_that_is_killed_while_an_image_comes_leaves_no_open_port_and_no_snapshot_after_its_recovery(
    staging: Rehearsal, kind: str
) -> None:
    with started(staging) as up:

        def now(seen: Seen) -> bool:
            if reached := any(name.startswith(f"{kind} ") for name in seen.pending):
                os.killpg(up.pid, signal.SIGKILL)  # all at once: who was left would shut the ports
            return reached

        assert watch(staging, up, holder_of_the_lock(staging, up), now)
    assert 50011 in open_ports(staging)
    recover(staging)
    assert open_ports(staging) == set() and len(snapshots(staging)) == 1


@pytest.mark.usefixtures("larger")
def test_an_import_that_has_failed_is_done_again_as_the_message_says(staging: Rehearsal) -> None:
    up = (*staging.engine, "up", "--yes", "--skip-preview", "--non-interactive")
    said = staging.command("env", f"{LIMITS}=import=0", *up, fails=True)
    cure = re.search(r"`pulumi (state taint)` with the URN of (Snapshot) (\S+), then `up`", " ".join(said.split()))
    assert cure
    (urn,) = [each["urn"] for each in staging.state() if each["urn"].endswith(f":{cure[2]}::{cure[3]}")]
    staging.pulumi(*cure[1].split(), urn, "--yes")
    staging.up()
    assert staging.steps() == {} and len(snapshots(staging)) == 2


def test_the_ports_that_a_run_went_through_are_shut_after_it(staging: Rehearsal) -> None:
    assert {entry["port"] for entry in staging.journal("port-opened")} > {50011, 50012, 50013, 50021, 50023, 40005}
    assert open_ports(staging) == set()
    for address, port in (("172.16.20.11", 50000), ("203.0.113.10", 50011)):
        said = staging.command(sys.executable, "-c", REACHED.format(address, port), fails=True)
        assert "ConnectionRefusedError" in said


@pytest.mark.exhaustive
@pytest.mark.usefixtures("larger")
def test_ports_that_stay_open_change_no_machine_and_are_warned_of(staging: Rehearsal) -> None:
    staging.up()
    staging.topology["platform"]["talosApi"]["open"] = True
    staging.save()
    assert {name.split()[0] for name in staging.steps()} == {"PublicGatewayPatRule"}
    staging.up()
    said = staging.pulumi("preview", "--non-interactive")
    assert "the APIs of all machines are open to the whole Internet since 2" in said
    status = [
        sys.executable,
        "-m",
        "talos_stacks.cli",
        "status",
        "--project",
        str(staging.project),
        "--stack",
        "staging",
    ]
    found = first_json(staging.command(*status, "--output", "json", fails=True))  # it has a finding
    assert {row["stage"] for row in found["nodes"]} == {"running"} and found["cluster"]["endpointAnswers"]
    (finding,) = found["findings"]
    assert finding.startswith("open to the whole Internet since 2") and "staging-system-01" in finding
