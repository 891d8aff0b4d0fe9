"""Whichever stage of a first update fails, the error names it, and the next update finishes the corrected cluster."""

import re
import shlex

import pytest

from talos_stacks.topology.platforms import PLATFORMS
from tests.documents import document
from tests.e2e.support.small import LOAD_BALANCERS, small_cluster
from tests.versions import CONTRACT_1_13, DEFAULT, NEXT_TALOS_PATCH
from tests.waiting import eventually

pytestmark = pytest.mark.stack

CONTROL_PLANE, WORKER = "small-controlplane", "small-worker"
PROXY = {"https": "http://10.30.0.2:3128"}
UNRELEASED = f"{DEFAULT['kubernetes'].rpartition('.')[0]}.95"


def dead_mirror(registry):
    endpoints = [{"url": "https://mirror.invalid"}]
    return document("RegistryMirrorConfig", name=registry, endpoints=endpoints, skipFallback=True)


def start(rehearsal, kind="bare-metal", control_planes=1, **topology):
    cluster = small_cluster(kind) | {"rollout": {"timeout": 90}} | topology
    first = cluster["nodes"][0]
    cluster["nodes"] += [first | {"name": f"cp-{n}", "address": f"10.30.0.11{n}"} for n in range(2, control_planes + 1)]
    if control_planes > 1:
        cluster["network"] |= {"vip": "10.30.0.5", "interface": "eth0"}
    if kind == "scaleway":
        cluster["platform"]["talosApi"] = {"open": True}
        cluster["firewall"] = {
            "talosApi": ["0.0.0.0/1", "128.0.0.0/1"],
            "kubernetesApi": ["0.0.0.0/0"],
            **LOAD_BALANCERS,
        }
    rehearsal.topology = cluster
    rehearsal.save()
    rehearsal.start()


def fails_with(rehearsal, pattern, *options):
    """Run an update that must fail long before ``rollout.timeout``."""
    output = rehearsal.up(*options, fails=True)
    assert re.search(rf"waited [1-5]?\d s for .*{pattern}", output), output
    return output


def cycle_power(rehearsal):
    since, names = len(rehearsal.journal()), set(rehearsal.machines())
    for name in names:
        rehearsal.power(name, "cycle")
    eventually(lambda: set(rehearsal.machines_with("boot", since)) == names, within=60, what="the boots")


def remove_patch(rehearsal, path):
    (rehearsal.project / "patches" / path).unlink()


def assert_finishes(rehearsal, *, bootstraps=1):
    rehearsal.write()
    rehearsal.up()
    assert set(rehearsal.machines_with("kubelet-joined")) == {node["name"] for node in rehearsal.topology["nodes"]}
    assert len(rehearsal.journal("etcd-bootstrap")) == bootstraps
    assert rehearsal.journal("violation") == rehearsal.journal("defect") == []
    assert rehearsal.steps() == {}


def sweep_case(kind, reboots):
    is_sample = (kind, reboots) == ("proxmox", True)
    return pytest.param(kind, reboots, marks=[pytest.mark.smoke if is_sample else pytest.mark.exhaustive])


@pytest.mark.parametrize(("kind", "reboots"), [sweep_case(kind, flag) for kind in PLATFORMS for flag in (False, True)])
def test_each_correction_takes_the_update_to_its_next_stage(rehearsal, kind, reboots):
    rehearsal.patch("all/70-mirror.yaml", dead_mirror("registry.k8s.io"))
    rehearsal.patch("controlplane/71-flag.yaml", document("KubeAPIServerConfig", extraArgs={"no-such-flag": "1"}))
    rehearsal.patch("worker/72-mirror.yaml", dead_mirror("ghcr.io"))
    waivers = [*small_cluster(kind).get("waivers", ()), {"check": "unknown-argument", "reason": "a stage of the test"}]
    start(rehearsal, kind, versions=DEFAULT | {"kubernetes": UNRELEASED}, waivers=waivers)

    def correct(patch=None, **topology):
        if patch:
            remove_patch(rehearsal, patch)
        rehearsal.topology |= topology
        rehearsal.write()
        if reboots:
            cycle_power(rehearsal)

    fails_with(
        rehearsal, rf"cannot pull ghcr.io/siderolabs/kubelet:{UNRELEASED}: not found; correct versions.kubernetes"
    )
    correct(versions=dict(DEFAULT))
    fails_with(rehearsal, r"cannot pull registry.k8s.io/etcd:.*mirror.invalid.*no such host; set network.nameservers")
    assert "Bootstrap bootstrap" in rehearsal.steps()
    correct("all/70-mirror.yaml")
    assert "kube-apiserver has exited; its last error: Error: unknown flag" in rehearsal.up(fails=True)
    correct("controlplane/71-flag.yaml", waivers=[])
    assert f"{WORKER} (10.30.0.121): waited" in fails_with(rehearsal, "cannot pull ghcr.io/siderolabs/kubelet")
    correct("worker/72-mirror.yaml")
    assert_finishes(rehearsal)


@pytest.mark.exhaustive
@pytest.mark.parametrize("versions", [DEFAULT, CONTRACT_1_13], ids=["unattended", "install sequence"])
@pytest.mark.parametrize("reboots", [False, True])
def test_proxy_repairs_the_pull_of_the_installer(rehearsal, versions, reboots):
    start(rehearsal, versions=versions)
    for name in (CONTROL_PLANE, WORKER):
        rehearsal.fault(name, "proxy-needed")
    rehearsal.up(fails=True)
    if reboots:
        cycle_power(rehearsal)
    rehearsal.topology["network"]["proxy"] = PROXY
    assert_finishes(rehearsal)


@pytest.mark.exhaustive
@pytest.mark.parametrize("reboots", [False, True])
def test_time_servers_and_a_proxy_reach_every_node_with_one_reboot(rehearsal, reboots):
    start(rehearsal, control_planes=3, rollout={"timeout": 20})
    for name in rehearsal.machines():
        rehearsal.fault(name, "nts-blocked")
    assert "network.timeServers" in rehearsal.up(fails=True)
    if reboots:
        cycle_power(rehearsal)
    since = len(rehearsal.journal())
    rehearsal.topology["network"] |= {"timeServers": ["10.30.0.2"], "proxy": PROXY}
    rehearsal.topology["rollout"]["timeout"] = 90
    assert_finishes(rehearsal)
    assert sorted(rehearsal.machines_with("reboot", since)) == sorted(rehearsal.machines())


@pytest.mark.exhaustive
def test_mirror_repairs_services_that_have_given_up(rehearsal):
    rehearsal.patch("all/70-mirror.yaml", dead_mirror("registry.k8s.io"))
    start(rehearsal, control_planes=3)
    fails_with(rehearsal, "cannot pull registry.k8s.io/etcd", "--continue-on-error")
    eventually(lambda: len(rehearsal.journal("etcd-failed")) == 3, within=60, what="the end of Talos's retries")
    status = rehearsal.cli("status", fails=True)
    assert "cp-2: cannot pull registry.k8s.io/etcd" in status and "`talos-stacks up`, which bootstraps etcd" in status
    assert "restore quorum" not in status and "manifest or its URL" not in status
    assert "rebooted 1 node" in rehearsal.cli("reboot", WORKER, "--yes")
    remove_patch(rehearsal, "all/70-mirror.yaml")
    assert_finishes(rehearsal)


@pytest.mark.exhaustive
@pytest.mark.parametrize("control_planes", [1, 3])
def test_image_of_a_static_pod_is_named_and_corrected(rehearsal, control_planes):
    image = f"registry.example.net/kube-apiserver:{DEFAULT['kubernetes']}"
    rehearsal.patch("all/70-mirror.yaml", dead_mirror("registry.example.net"))
    rehearsal.patch("controlplane/70-image.yaml", document("KubeAPIServerConfig", image=image))
    start(rehearsal, control_planes=control_planes)
    fails_with(rehearsal, f"cannot pull {image}: .*no such host")
    remove_patch(rehearsal, "controlplane/70-image.yaml")
    assert_finishes(rehearsal)


@pytest.mark.exhaustive
@pytest.mark.parametrize("versions", [DEFAULT, CONTRACT_1_13], ids=["unattended", "install sequence"])
def test_talos_version_without_an_installer_is_named_and_corrected(rehearsal, versions):
    start(rehearsal, versions=versions | {"talos": f"{versions['talos'].rpartition('.')[0]}.95"})
    fails_with(rehearsal, "installer.*not found; correct versions.talos")
    if versions is CONTRACT_1_13:
        eventually(lambda: len(rehearsal.journal("maintenance")) == 4, within=60, what="the end of both installations")
    rehearsal.topology["versions"] = dict(versions)
    assert_finishes(rehearsal)


@pytest.mark.exhaustive
@pytest.mark.parametrize("kind", ["bare-metal", "proxmox"])
def test_installed_nodes_get_another_talos_version_once_the_cluster_runs(rehearsal, kind):
    rehearsal.patch("all/70-mirror.yaml", dead_mirror("registry.k8s.io"))
    start(rehearsal, kind)
    fails_with(rehearsal, "cannot pull")
    remove_patch(rehearsal, "all/70-mirror.yaml")
    rehearsal.topology["versions"] = DEFAULT | {"talos": NEXT_TALOS_PATCH}
    rehearsal.write()
    assert "the next `up` upgrades it" in rehearsal.up()
    assert_finishes(rehearsal)
    assert {machine["talos"] for machine in rehearsal.machines().values()} == {NEXT_TALOS_PATCH}


@pytest.mark.exhaustive
def test_cluster_that_has_had_etcd_is_bootstrapped_again_only_on_request(rehearsal):
    rehearsal.patch("worker/72-mirror.yaml", dead_mirror("ghcr.io"))
    start(rehearsal)
    fails_with(rehearsal, "cannot pull")
    rehearsal.fault(CONTROL_PLANE, "etcd-lost")
    cycle_power(rehearsal)
    rehearsal.clear(CONTROL_PLANE, "etcd-lost")
    remove_patch(rehearsal, "worker/72-mirror.yaml")
    output = rehearsal.up(fails=True)
    assert len(rehearsal.journal("etcd-bootstrap")) == 1
    rehearsal.cli(*shlex.split(re.search(r"talos-stacks (up --replace '[^']+')", output)[1]), "--yes")
    assert len(rehearsal.journal("etcd-bootstrap")) == 2
    assert rehearsal.steps() == {}
