"""Another Talos for every machine, in one run that goes on after a kill."""

import json
import re
import shlex
import sys
from collections import Counter
from collections.abc import Iterator

import pytest

from tests.e2e.support.beside import beside
from tests.e2e.support.killing import Seen, kill_when, recover
from tests.e2e.support.rehearsal import CHECKOUT, Json, Rehearsal
from tests.e2e.support.talosctl import TALOSCTL, reset, talosctl, upgrade

pytestmark = pytest.mark.stack

CONTROL_PLANES = ["lab-controlplane-01", "lab-controlplane-02", "lab-controlplane-03"]
WORKERS = ["lab-worker-01", "lab-worker-02"]
MACHINES = sorted([*CONTROL_PLANES, *WORKERS])
TAILSCALE = "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_ROUTES=10.0.0.0/8]\n"


@pytest.fixture(scope="module")
def living(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Rehearsal]:
    """The lab stack behind a load balancer, up, with the oldest Talos of the way."""
    rehearsal = Rehearsal(tmp_path_factory.mktemp("cluster"))
    rehearsal.topology["versions"] = {"talos": "v1.12.4", "kubernetes": "v1.35.0", "contract": "v1.12"}
    rehearsal.topology["network"].pop("vip")
    rehearsal.topology["endpoint"] = "https://api.lab.example.internal:6443"
    rehearsal.topology["apiServer"] = {"loadBalancers": ["127.0.10.6"]}
    rehearsal.save()
    with rehearsal.living():
        yield rehearsal


@pytest.fixture(autouse=True)
def no_violation(living: Rehearsal) -> Iterator[None]:
    yield
    assert living.journal("violation") == []


def want(living: Rehearsal, version: str) -> int:
    """Write another version; return how much was in the journal before."""
    living.topology["versions"]["talos"] = version
    living.save()
    return len(living.journal())


def installed(living: Rehearsal, since: int) -> Counter[tuple[str, str]]:
    """How often which machine got which version."""
    entries = (entry for entry in living.journal()[since:] if entry["event"] == "installed")
    return Counter((entry["machine"], entry["version"]) for entry in entries)


def each_once(version: str) -> Counter[tuple[str, str]]:
    return Counter((machine, version) for machine in MACHINES)


def order_of_reboots(entries: list[Json]) -> list[str]:
    """The machines as they rebooted; a control plane only while all others are up, workers after them."""
    order, down = list[str](), set[str]()
    for entry in entries:
        machine = entry["machine"]
        if entry["event"] == "reboot":
            assert machine not in CONTROL_PLANES or not down - {machine}, f"{machine} went down beside {down}"
            order.append(machine)
        elif entry["event"] == "etcd-down":
            down.add(machine)
        elif entry["event"] == "etcd-up":
            down.discard(machine)
    return order


def nothing_is_left_behind(living: Rehearsal) -> None:
    """No Node is cordoned or has a mark of the provider, and a further run has nothing to do."""
    kubeconfig = living.run.folder / "kubeconfig.test"
    kubeconfig.write_text(living.outputs(secrets=True)["kubeconfig"])
    nodes = json.loads(living.command(sys.executable, str(CHECKOUT / "tests/e2e/support/nodes.py"), str(kubeconfig)))
    assert sorted(nodes) == MACHINES
    assert {name: leftovers for name, leftovers in nodes.items() if leftovers} == {}
    assert living.steps() == {}


def test_another_minor_version_goes_to_control_planes_one_at_a_time_and_then_to_workers(living: Rehearsal) -> None:
    """By the call that what runs has: Talos 1.12 installs and reboots in one. The run is killed on the way.

    An image that one machine cannot pull stops it before the first. The image has a new extension, whose service
    waits for a configuration. The Kubernetes API answers all the while, but for a call or two that are under way on
    a control plane that stops.
    """
    living.topology["images"]["default"]["extensions"].append("siderolabs/tailscale")
    living.patch("all/80-tailscale.yaml", TAILSCALE)
    before = want(living, "v1.13.10")
    living.fault("lab-worker-02", "image-missing")
    assert "lab-worker-02 (127.0.10.22): cannot pull 127.0.10.2:8443/metal-installer/" in living.up(fails=True)
    living.clear("lab-worker-02", "image-missing")
    assert not installed(living, before)
    with beside(living, "tests.e2e.support.probing") as probes:
        assert kill_when(living, lambda seen: seen.events[before:].count("installed") >= 2)
        recover(living)
        living.up("--refresh")
    entries = living.journal()[before:]
    first = next(index for index, each in enumerate(entries) if each.get("method") == "Upgrade")
    assert sorted({each["machine"] for each in entries[:first] if each["event"] == "image-pulled"}) == MACHINES
    assert {each["machine"] for each in entries if each.get("method") == "EtcdForfeitLeadership"} == {*CONTROL_PLANES}
    assert probes["asked"] and probes["failed"] == [] and probes["breaks"] <= 2 * len(CONTROL_PLANES), probes
    order = order_of_reboots(living.journal()[before:])
    assert sorted(order[:3]) == CONTROL_PLANES and sorted(order[3:]) == WORKERS
    assert installed(living, before) == each_once("v1.13.10")


@pytest.mark.parametrize(
    ("version", "event", "times"),
    [
        ("v1.14.0", "installed", 1),
        pytest.param("v1.14.2", "reboot", 4, marks=pytest.mark.exhaustive),
        pytest.param("v1.14.3", "boot", 2, marks=pytest.mark.exhaustive),
        pytest.param("v1.14.4", "reboot", 1, marks=pytest.mark.exhaustive),
    ],
)
def test_a_run_that_is_killed_goes_on_and_installs_each_machine_once(
    living: Rehearsal, version: str, event: str, times: int
) -> None:
    before = want(living, version)
    count = len(living.journal(event))

    def now(seen: Seen) -> bool:
        return seen.events.count(event) >= count + times

    assert kill_when(living, now) is not None
    recover(living)
    living.up()
    assert installed(living, before) == each_once(version)
    assert sorted(set(order_of_reboots(living.journal()[before:]))) == MACHINES
    nothing_is_left_behind(living)


@pytest.mark.skipif(not TALOSCTL, reason="talosctl is not on PATH")
def test_the_real_talosctl_finds_the_upgraded_cluster_well(living: Rehearsal) -> None:
    talosctl(living, CONTROL_PLANES[0], "health", "--wait-timeout", "2m")
    members = talosctl(living, CONTROL_PLANES[0], "etcd", "members").splitlines()[1:]
    assert sorted(line.split()[2] for line in members) == CONTROL_PLANES
    assert talosctl(living, WORKERS[0], "get", "machinestatus").split()[-2:] == ["running", "true"]


def test_a_configuration_that_only_a_boot_takes_into_use_gets_one_and_others_are_live(living: Rehearsal) -> None:
    """Talos 1.14 reboots for no configuration, and would never restart etcd."""
    living.patch("controlplane/90-etcd.yaml", "cluster: {etcd: {extraArgs: {election-timeout: '1250'}}}\n")
    living.patch("all/90-sysctls.yaml", "machine: {sysctls: {vm.max_map_count: '262144'}}\n")
    said = living.pulumi("preview", "--non-interactive")
    assert f"cluster.etcd.extraArgs: needs a reboot ({', '.join(CONTROL_PLANES[:2])} and {CONTROL_PLANES[2]})" in said
    assert 'machine.sysctls["vm.max_map_count"]: taken into use at once (lab-controlplane-01, ' in said
    before = len(living.journal())
    living.up()
    assert sorted(order_of_reboots(living.journal()[before:])) == CONTROL_PLANES
    nothing_is_left_behind(living)


@pytest.mark.exhaustive
def test_an_installer_that_fails_stops_the_run_with_its_words_and_a_rerun_ends_well(living: Rehearsal) -> None:
    version = living.topology["versions"]["talos"]
    living.fault("lab-controlplane-02", "installer-fails", exit=6)
    before = want(living, "v1.14.6")
    said = living.up(fails=True)
    living.clear("lab-controlplane-02", "installer-fails")
    assert "lab-controlplane-02 (127.0.10.12): the installer ended with exit code" in said
    assert f"it runs {version} as before" in said
    living.up()
    assert installed(living, before) == each_once("v1.14.6")
    nothing_is_left_behind(living)


@pytest.mark.exhaustive
def test_a_machine_that_comes_back_with_what_it_ran_is_named_and_no_other_is_changed(living: Rehearsal) -> None:
    living.fault("lab-worker-01", "rolls-back")
    before = want(living, "v1.14.7")
    said = living.up(fails=True)
    living.clear("lab-worker-01", "rolls-back")
    assert "lab-worker-01 (127.0.10.21): came back from its reboot with v1.14.6 again, not with v1.14.7" in said
    living.up()
    assert installed(living, before) == each_once("v1.14.7") + Counter({("lab-worker-01", "v1.14.7"): 1})
    nothing_is_left_behind(living)


@pytest.mark.exhaustive
def test_what_somebody_did_by_hand_is_seen_by_a_refresh_and_brought_back(living: Rehearsal) -> None:
    """One machine got another Talos, and one was reset; `talos-stacks diff` names the command."""
    name, version = "lab-worker-01", living.topology["versions"]["talos"]
    other = version.rpartition(".")[0] + ".9"
    image = next(entry["image"] for entry in reversed(living.journal("installed")) if entry["machine"] == name)
    before = len(living.journal())
    upgrade(living, name, image.replace(version, other))
    reset(living, "lab-worker-02")
    configured = len(living.journal("configuration"))
    assert living.steps() == {}, "a preview asks no machine"
    steps = living.steps("--refresh")
    assert steps[f"Release {name}"] == "update"
    replaced = {steps[f"{kind} lab-worker-02"] for kind in ("Release", "ConfigurationApply")}
    assert replaced <= {"replace", "create-replacement"}
    said = living.command(sys.executable, "-m", "talos_stacks.cli", "diff", "--stack", "lab", fails=True)
    named = re.search(r"worker-02: it is in maintenance mode, without a configuration: `pulumi (up [^`]*)`", said)
    assert named, said
    living.pulumi(*shlex.split(named[1]), "--yes", "--skip-preview", "--non-interactive")
    versions = [
        each["version"] for each in living.journal()[before:] if (each["event"], each["machine"]) == ("installed", name)
    ]
    assert versions == [other, version]
    assert [entry["machine"] for entry in living.journal("configuration")[configured:]] == ["lab-worker-02"]
    nothing_is_left_behind(living)


@pytest.mark.exhaustive
def test_a_machine_that_does_not_answer_is_unknown_to_a_refresh(living: Rehearsal) -> None:
    living.power("lab-worker-02", "off")
    living.pulumi("refresh", "--yes", "--non-interactive")
    assert living.steps() == {}
    living.power("lab-worker-02", "on")


@pytest.mark.exhaustive
def test_a_newer_talos_is_tried_on_one_machine_first(living: Rehearsal) -> None:
    newer = living.topology["versions"]["talos"].rpartition(".")[0] + ".9"
    living.topology["images"]["canary"] = living.topology["images"]["default"] | {"talos": newer}
    living.node("lab-worker-01")["image"] = "canary"
    before = want(living, living.topology["versions"]["talos"])
    living.up()
    assert installed(living, before) == Counter({("lab-worker-01", newer): 1})
    nothing_is_left_behind(living)
