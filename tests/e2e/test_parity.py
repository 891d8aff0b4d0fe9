"""The same small cluster on every platform: the same configurations, the same gates, the same life."""

import json
import sys
from functools import cache
from typing import Any

import pytest

from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.charts import with_head
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.paths import leaves, written
from talos_stacks.simulator import control
from talos_stacks.topology import load
from talos_stacks.topology.platforms import PLATFORMS
from tests.components.mocked import Request, requests
from tests.e2e.support.killing import kill_when, recover
from tests.e2e.support.rehearsal import CHECKOUT, Rehearsal
from tests.e2e.support.small import small

CONTROL_PLANE, WORKER = NODES = ("small-controlplane", "small-worker")
DECIDED = {
    "machine.install": "the disk that Talos is on, and its installer for the platform",
    "machine.network.interfaces": "what the network card is called, and who gives it its address",
    "machine.certSANs": "an address that is no machine's and leads to one",
    "cluster.apiServer.certSANs": "the same",
    "cluster.externalCloudProvider": "whether somebody else tells Kubernetes of its machines",
    "cluster.inlineManifests": "who that is",
}
"""What a platform may decide in a machine configuration, and nothing else."""
MACHINE_GATES = {"a machine may change", "a machine is back", "a machine failed"}
"""Around what reboots a machine that a platform has made."""
THERE_BEFORE = {"bare-metal"}
"""Where nobody makes or deletes machines."""
PROVIDERS = {"scaleway": "scaleway://instance/fr-par-1"}
"""What a cloud controller manager tells Kubernetes of each machine, where there is one."""
NETWORK = """kind: DaemonSet
apiVersion: apps/v1
metadata: { name: network, namespace: kube-system }
spec:
  selector: { matchLabels: { app: network } }
  template:
    metadata: { labels: { app: network } }
    spec:
      hostNetwork: true
      tolerations: [{ operator: Exists }]
      containers: [{ name: agent, image: "registry.example.net/network:1.0.0" }]
      volumes: [{ name: cni, hostPath: { path: /etc/cni/net.d } }]
"""


@cache
def planned(kind: str) -> Plan:
    return make_plan(small(kind), patches=CHECKOUT / "patches")


@cache
def configuration(kind: str, name: str) -> dict[str, Any]:
    """Every value of a machine's final configuration by its place."""
    plan = planned(kind)
    final = made(plan.topology, plan.topology.node(name), plan.patches[name])
    assert isinstance(final, Final)
    documents = final.configuration.documents
    return {written(each.title, path): value for each in documents for path, value in leaves(each.values)}


def different(kind: str) -> set[str]:
    """The places where a machine's configuration is another one than on bare metal."""
    pairs = [(configuration(kind, name), configuration("bare-metal", name)) for name in NODES]
    return {place for one, other in pairs for place in one.keys() | other.keys() if one.get(place) != other.get(place)}


@pytest.mark.parametrize("kind", PLATFORMS)
def test_machines_have_the_same_configurations_but_for_what_a_platform_decides(kind: str) -> None:
    assert not [place for place in different(kind) if not place.startswith(tuple(DECIDED))]
    installers = (configuration(each, WORKER)["machine.install.image"] for each in (kind, "bare-metal"))
    assert len({each.rpartition("/")[2] for each in installers}) == 1, "the same Talos with the same extensions"


def test_a_platform_may_decide_nothing_that_none_does() -> None:
    places = set().union(*map(different, PLATFORMS))
    assert not [decided for decided in DECIDED if not any(place.startswith(decided) for place in places)]


@cache
def asked(kind: str) -> dict[tuple[str, str], Request]:
    """What the engine is asked for each resource of the cluster."""
    secrets = dict.fromkeys((*planned(kind).secrets, *PLATFORMS[kind].secrets), "made up")
    return requests(small(kind), secrets=secrets, preview=True)


def around(request: Request) -> set[str]:
    """The gates around a change of a resource."""
    return {*request.hooks.before_update, *request.hooks.after_update, *request.hooks.on_error}


@pytest.mark.parametrize("kind", PLATFORMS)
def test_the_same_gates_are_before_and_after_each_change(kind: str) -> None:
    found, usual = asked(kind), asked("bare-metal")
    common = usual.keys() - {("Platform", "bare-metal")}
    for key in common:
        assert (found[key].hooks, found[key].protect) == (usual[key].hooks, usual[key].protect), key
    machines = {name: each.protect for (_, name), each in found.items() if around(each) >= MACHINE_GATES}
    assert machines == ({} if kind in THERE_BEFORE else {CONTROL_PLANE: True, WORKER: False})


def begin(rehearsal: Rehearsal, kind: str) -> None:
    """Bring the cluster up with a network that comes as a chart."""
    rehearsal.topology = small(kind)
    rehearsal.topology["network"]["cni"] = "none"
    if kind == "scaleway":  # the first run, too, reaches machines through ports of the gateway that it makes
        rehearsal.topology["platform"]["talosApi"] = {"open": True}
    chart = {"repository": "https://charts.example.net", "version": "1.0.0", "digest": f"sha256:{'0' * 64}"}
    rehearsal.topology["manifests"]["charts"] = {"network": chart}
    rehearsal.patch("manifests/small/network.yaml", with_head(load(rehearsal.topology), "network", NETWORK))
    rehearsal.save()
    rehearsal.start()
    rehearsal.up()


def scheduled(rehearsal: Rehearsal) -> Any:
    """What Kubernetes has when all pods run."""
    kubeconfig = rehearsal.run.folder / "kubeconfig.test"
    kubeconfig.touch(mode=0o600)
    kubeconfig.write_text(rehearsal.outputs(secrets=True)["kubeconfig"])
    return json.loads(
        rehearsal.command(sys.executable, str(CHECKOUT / "tests/e2e/support/scheduled.py"), str(kubeconfig))
    )


def upgrade_through_a_kill(rehearsal: Rehearsal, version: str) -> list[tuple[str, str]]:
    """Have another Talos, in a run that is killed when the first machine has it; return what the machines did."""
    since = len(rehearsal.journal())
    rehearsal.topology["versions"]["talos"] = version
    rehearsal.save()
    assert kill_when(rehearsal, lambda seen: "installed" in seen.events[since:])
    recover(rehearsal)
    rehearsal.up()
    seen = rehearsal.journal()[since:]
    return [(each["machine"], each["event"]) for each in seen if each["event"] in ("installed", "reboot")]


def machines(rehearsal: Rehearsal) -> dict[str, Any]:
    """The machines by name."""
    return {each["name"]: each for each in control.machines(at=rehearsal.run.socket)}


def end(rehearsal: Rehearsal, kind: str) -> None:
    """Have the cluster destroyed: nothing is left of it, and nobody did what must not happen."""
    where = ("--project", str(rehearsal.project), "--stack", "lab")
    rehearsal.command(sys.executable, "-m", "talos_stacks.cli", "destroy", *where, "--yes")
    assert rehearsal.state() == rehearsal.journal("violation") == []
    left = {name: each["stage"] for name, each in machines(rehearsal).items()}
    assert left == (dict.fromkeys(NODES, "maintenance") if kind in THERE_BEFORE else {})


@pytest.mark.stack
@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", sorted({*PLATFORMS} - {"scaleway"}))  # test_staging.py kills its runs
def test_a_first_run_that_is_killed_goes_on_and_an_edit_changes_one_machine_after_the_other(
    rehearsal: Rehearsal, kind: str
) -> None:
    rehearsal.topology = small(kind)
    rehearsal.save()
    rehearsal.start()
    assert kill_when(rehearsal, lambda seen: "configuration" in seen.events)
    recover(rehearsal)
    rehearsal.up()
    since = len(rehearsal.journal())
    rehearsal.patch("all/70-maps.yaml", 'machine: { sysctls: { vm.max_map_count: "262144" } }\n')
    rehearsal.up()
    assert [each["machine"] for each in rehearsal.journal()[since:] if each["event"] == "configuration"] == [*NODES]
    end(rehearsal, kind)


@pytest.mark.stack
@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", PLATFORMS)
def test_a_cluster_runs_pods_at_once_is_upgraded_through_a_kill_and_ends_clean(
    rehearsal: Rehearsal, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LAB_KUBERNETES", "real")
    monkeypatch.setenv("LAB_SPEED", "100")
    begin(rehearsal, kind)
    has = scheduled(rehearsal)
    assert (has["runtimeClasses"], has["taints"]) == (["gvisor", "kata"], ["node-role.kubernetes.io/control-plane"])
    assert [each.rpartition("/")[0] for each in has["providers"].values()] == [PROVIDERS.get(kind, "")] * 2

    schematics = {name: each["schematic"] for name, each in machines(rehearsal).items()}
    did = upgrade_through_a_kill(rehearsal, "v1.13.10")
    assert did == [(name, event) for name in NODES for event in ("installed", "reboot")]
    assert {name: each["schematic"] for name, each in machines(rehearsal).items()} == schematics, "with gVisor and Kata"
    assert rehearsal.steps() == {} and scheduled(rehearsal) == has
    end(rehearsal, kind)
