"""What a new Talos minor version changes on a node."""

import json
import re
import shutil
from copy import deepcopy
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Any

import pytest
from talos_stacks.components.changes.analysis import ERRORS, WARNINGS, analyze
from talos_stacks.components.changes.change import Observations, StackChange
from talos_stacks.components.changes.talos_version import nodes_with_new_behavior

from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.version_changes.table import SUMMARIES, VERSION_CHANGES
from talos_stacks.machinery.releases.compatibility import NEWEST_TALOS, NEXT_TALOS, OLDEST_TALOS, SUPPORT
from talos_stacks.state.deployed import InstalledTalos
from talos_stacks.state.update_records import ChangeRecord
from tests.components.changes.small_stacks import assert_reports, waivers
from tests.components.changes.support import PLATFORM, deployed_resources, read_state, warnings
from tests.docs.outputs import assert_documented
from tests.documents import document
from tests.machineconfig.cilium_stacks import cilium_agent
from tests.machineconfig.stacks import BARE_METAL, PATCHES, raw, write

pytestmark = pytest.mark.slow

RELEASES = {11: "v1.11.6", 12: "v1.12.4", 13: "v1.13.9", 14: "v1.14.2", 15: "v1.15.0"}
MINORS = {row.id: talos.minor for talos, rows in VERSION_CHANGES.items() for row in rows}
ROWS = {row.id: row for rows in VERSION_CHANGES.values() for row in rows}
PATCH = "all/70-x.yaml"
CONTROL_PLANE_PATCH = "controlplane/70-x.yaml"
BOTH, CONTROL_PLANE, WORKER = ("cp1", "w1"), ("cp1",), ("w1",)
CP1, W1 = BARE_METAL["nodes"]

NRI_POD = {"/var/run/nri/nri.sock": ["default/plugin"]}
DHCP = {"network__interface": None, "network__vip": None, "network__gateway": None}
VOLUMES = {
    "nodes": [CP1, W1 | {"disks": {"local": {"serial": "S2"}}}],
    "platform__volumes": {"data": {"disk": "local", "minSize": "1GiB"}},
}


def volume(**values):
    selector = {"match": 'disk.serial == "S3"'}
    return document("UserVolumeConfig", name="own", provisioning={"minSize": "1GB", "diskSelector": selector}, **values)


def etcd_rule(*ports):
    selector = {"ports": list(ports), "protocol": "tcp"}
    return document("NetworkRuleConfig", name="etcd", portSelector=selector, ingress=[{"subnet": "192.168.1.0/24"}])


def containerd(content):
    return document("CRICustomizationConfig", name="own", content=content)


def manifest(folder):
    contents = f"{{apiVersion: v1, kind: ConfigMap, metadata: {{name: a, namespace: b}}, data: {{path: {folder}}}}}"
    return f"cluster: {{inlineManifests: [{{name: a, contents: '{contents}'}}]}}"


@dataclass
class Stack:
    keys: dict[str, Any] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)


def image(**values):
    return Stack({"images__default": values})


def patched(text, file=PATCH, **keys):
    return Stack(keys, {file: text})


def kubelet(**config):
    return patched(document("KubeletConfig", config=config))


def container(**values):
    return patched(document("ContainerConfig", name="a", image="example.net/app:1", **values))


def cilium(version):
    agent = cilium_agent(f"quay.io/cilium/cilium:v{version}")
    return patched(json.dumps(agent), "manifests/cilium/agent.yaml", network__cni="none", manifests__folders=["cilium"])


MULTIPATH = document("EtcFileConfig", name="multipath.conf", contents="defaults {}")
PEER = {"address": "192.168.1.1", "peerASN": 2}
FLANNEL = {"network__cni": "flannel", "network__kubeProxy": True}
CASES = {
    "ptrace-scope": (Stack(), BOTH, patched("machine: {sysctls: {kernel.yama.ptrace_scope: '2'}}")),
    "protected-files": (
        patched("machine: {sysctls: {fs.protected_fifos: '0'}}"),
        BOTH,
        patched("machine: {sysctls: {fs.protected_fifos: '2', fs.protected_regular: '2'}}"),
    ),
    "kernel-pointers": (Stack(), BOTH, patched("machine: {sysctls: {kernel.kptr_restrict: '2'}}")),
    "oom-handler": (Stack(), BOTH, patched(document("OOMConfig", sampleInterval="1s"))),
    "talos-api-rbac": (patched("machine: {features: {rbac: false}}"), BOTH, Stack()),
    "etcd-registry": (Stack({"network__registryMirrors": {"gcr.io": ["https://a.example"]}}), CONTROL_PLANE, Stack()),
    "volume-nosuid": (Stack(VOLUMES), WORKER, patched(document("UserVolumeConfig", name="a", volumeType="directory"))),
    "nameserver-families": (Stack({"network__nameservers": ["2001:db8::53"]}), BOTH, Stack()),
    "proc-mem-writes": (Stack(), BOTH, image(extraKernelArgs=["-proc_mem.force_override"])),
    "nvidia-cdi": (image(extensions=["siderolabs/nvidia-container-toolkit-lts"]), BOTH, Stack()),
    "dhcp-search-domains": (Stack(DHCP), BOTH, Stack()),
    "volume-noexec": (Stack(VOLUMES), WORKER, patched(volume(mount={"secure": True}))),
    "time-server-nts": (Stack(), BOTH, Stack({"network__timeServers": ["time.cloudflare.com"]})),
    "etcd-metrics-port": (
        Stack(),
        CONTROL_PLANE,
        patched("cluster: {etcd: {extraArgs: {listen-metrics-urls: 'http://0.0.0.0:2381'}}}", CONTROL_PLANE_PATCH),
    ),
    "etcd-http-firewall": (patched(etcd_rule(2379)), CONTROL_PLANE, patched(etcd_rule(2379, 2383))),
    "tls-minimum": (Stack(), CONTROL_PLANE, Stack({"waivers": [{"check": "tls-minimum", "reason": "all have it"}]})),
    "flex-volume-folder": (
        patched(manifest("/usr/libexec/kubernetes/a"), CONTROL_PLANE_PATCH),
        CONTROL_PLANE,
        patched(manifest("/var/a"), CONTROL_PLANE_PATCH),
    ),
    "containerd-nri": (Stack(), BOTH, patched(containerd('[plugins."io.containerd.nri.v1.nri"]\ndisable = false'))),
    "icmp-redirects": (Stack(), BOTH, patched(ROWS["icmp-redirects"].patch.replace('"1"', '"0"'))),
    "flannel-nftables": (Stack(FLANNEL), CONTROL_PLANE, Stack()),
    "multipath-config": (
        patched(MULTIPATH, images__default={"extensions": ["siderolabs/multipath-tools"]}),
        BOTH,
        Stack(),
    ),
    "kernel-lockdown": (
        image(secureBoot=True),
        BOTH,
        image(secureBoot=True, extraKernelArgs=["lockdown=confidentiality"]),
    ),
    "cilium-kernel": (cilium("1.20.1"), BOTH, cilium("1.20.2")),
    "containerd-config-version": (
        patched(containerd('[debug]\naddress = "/run/a.sock"')),
        BOTH,
        patched(containerd('[debug]\nlevel = "debug"')),
    ),
    "image-gc-thresholds": (Stack(), BOTH, kubelet(imageGCHighThresholdPercent=85)),
    "reserved-memory": (kubelet(systemReserved={"cpu": "1"}), BOTH, kubelet(systemReserved={"memory": "1Gi"})),
    "bgp-route-metric": (patched(document("BGPInstanceConfig", name="a", localASN=1, neighbors=[PEER])), BOTH, Stack()),
    "container-user": (container(), BOTH, container(runAs={"uid": 1})),
    "selinux-kubernetes-folder": (image(extraKernelArgs=["enforcing=1"]), BOTH, Stack()),
    "nvidia-open-driver": (
        image(extensions=["siderolabs/nonfree-kmod-nvidia-lts"]),
        BOTH,
        image(extensions=["siderolabs/nvidia-open-gpu-kernel-modules-lts"]),
    ),
}
"""For each row: a stack that it affects, the nodes, and a stack that it does not affect or that has chosen."""


@pytest.fixture
def upgrade(tmp_path):
    """A function that returns the upgrade of a stack to a minor version. No old behavior is kept."""
    numbers = count()

    def change(stack, minor=14, contract=None, running=None):
        root = shutil.copytree(PATCHES, tmp_path / str(next(numbers)))
        contract = contract or minor - 1
        versions = {
            "talos": RELEASES[minor],
            "kubernetes": "v1.34.1",
            "contract": f"v1.{contract}",
        }
        cluster = raw(
            **deepcopy(BARE_METAL | stack.keys), versions=versions | {"allowUntested": minor == NEXT_TALOS.minor}
        )
        cluster["network"] = {key: value for key, value in cluster["network"].items() if value is not None}
        plan = make_plan(cluster, patches=write(root, stack.files))
        state = read_state(deployed_resources(plan, talos=running or RELEASES[minor - 1]))
        names = {node.name for node in plan.topology.nodes}
        observed = Observations(
            host_paths=NRI_POD | {"/etc/kubernetes": ["default/agent"]}, not_kept=dict.fromkeys(ROWS, names)
        )
        return StackChange(state, plan, PLATFORM, observed=observed)

    return change


def found(change, check):
    return [finding for finding in analyze(change, (*ERRORS, *WARNINGS)) if finding.check == check]


def nodes(change, check):
    return tuple(name for finding in found(change, check) for name in finding.location.nodes)


def pasted(stack, hint):
    """Return the stack with the patch of a hint, in the file that the hint names."""
    text, file = re.search(r"put `(.*?)` into patches/(\S+\.yaml(?:\.j2)?)", hint).groups()
    return Stack(stack.keys, stack.files | {file: f"{text}\n"})


def test_every_upgrade_has_a_table_and_every_row_a_case():
    assert {*VERSION_CHANGES} == {*SUPPORT, NEXT_TALOS} - {OLDEST_TALOS}
    assert [*CASES] == [row.id for rows in VERSION_CHANGES.values() for row in rows]
    assert all(bool(row.patch) != bool(row.advice) for row in ROWS.values())


@pytest.mark.parametrize("check", CASES)
def test_row_appears_only_with_its_condition_and_until_the_user_chooses(upgrade, check):
    affected, names, unaffected = CASES[check]
    change = upgrade(affected, MINORS[check])
    assert nodes(change, check) == names
    assert any(finding.check == check for finding in analyze(change, ERRORS)) is ROWS[check].breaks
    assert nodes(upgrade(unaffected, MINORS[check]), check) == ()


@pytest.mark.parametrize("check", [check for check in CASES if ROWS[check].patch])
def test_advised_patch_works_as_pasted_under_the_old_and_the_new_contract(upgrade, check):
    stack, minor = CASES[check][0], MINORS[check]
    before = upgrade(stack, minor)
    (warning,) = found(before, check)
    chosen = pasted(stack, warning.hint)
    after = upgrade(chosen, minor)
    assert nodes(after, check) == () and after.plan.warnings == before.plan.warnings
    assert after.render_text(after.topology.node("w1")) != before.render_text(before.topology.node("w1"))

    only_patch = Stack(stack.keys, {file: text for file, text in chosen.files.items() if file not in stack.files})
    raised = upgrade(only_patch, max(minor, NEWEST_TALOS.minor), NEWEST_TALOS.minor)
    assert [warning for warning in raised.plan.warnings if "80-" in warning] == []
    assert not ROWS[check].applies(raised.render(raised.topology.node("w1")))


def test_cleared_search_domains_keep_the_nameservers_of_the_stack_file(upgrade):
    (warning,) = found(upgrade(Stack(DHCP)), "dhcp-search-domains")
    assert str(warning).startswith("versions.talos: v1.14.2 changes cp1 and w1: the search domains from DHCP are")
    change = upgrade(pasted(Stack(DHCP), warning.hint))
    (resolver,) = change.render(change.topology.node("w1")).configuration.of_kind("ResolverConfig")
    assert resolver.values["searchDomains"] == {"domains": []}
    assert resolver.values["nameservers"] == [{"address": "192.168.1.1"}]


def test_hint_names_the_field_that_conflicts_with_the_patch(upgrade):
    stack = patched("machine: {network: {disableSearchDomain: true}}", **DHCP)
    (warning,) = found(upgrade(stack), "dhcp-search-domains")
    assert f"and remove machine.network.disableSearchDomain at patches/{PATCH}:1" in warning.hint


@pytest.mark.parametrize(
    ("host_paths", "checks"),
    [
        ({"/var/run/nri-other": ["a/b"], "/usr": ["a/b"]}, set()),
        ({"/run/nri": ["a/b"]}, {"containerd-nri"}),
        ({"/usr/libexec/kubernetes/kubelet-plugins/volume/exec": ["a/b"]}, {"flex-volume-folder"}),
        (None, {"containerd-nri", "flex-volume-folder"}),
    ],
)
def test_upgrade_stops_only_for_pods_that_mount_a_changed_folder_or_are_unknown(upgrade, host_paths, checks):
    change = replace(upgrade(Stack()), observed=Observations(host_paths=host_paths))
    assert {finding.check for finding in analyze(change, ERRORS)} == checks


def test_own_search_domains_are_a_choice(upgrade):
    stack = patched("machine: {network: {searchDomains: [example.net]}}", **DHCP)
    assert nodes(upgrade(stack), "dhcp-search-domains") == ()


def test_patch_for_an_encrypted_volume_of_the_stack_file_changes_only_its_mount(upgrade):
    encrypted = VOLUMES["nodes"][1] | {"diskEncryption": {"nodeID": True}}
    stack = Stack(VOLUMES | {"nodes": [CP1, encrypted]})
    before = upgrade(stack)
    after = upgrade(pasted(stack, found(before, "volume-noexec")[0].hint))
    old, new = (it.render(it.topology.node("w1")).documents["UserVolumeConfig/data"] for it in (before, after))
    assert "encryption" in old and new == old | {"mount": {"secure": False}}


def test_volume_of_a_patch_is_changed_in_that_patch(upgrade):
    (warning,) = found(upgrade(patched(volume())), "volume-noexec")
    assert_documented("talos-version-error", str(warning))
    assert "volume own is mounted with noexec" in warning.message
    assert f"set `mount: {{secure: false}}` in its UserVolumeConfig at patches/{PATCH}:1" in warning.hint
    assert nodes(upgrade(patched(volume(mount={"secure": False}))), "volume-noexec") == ()


def test_patch_for_a_canary_reaches_no_node_whose_version_rejects_it(upgrade):
    stack = Stack({"images__next": {"talos": RELEASES[14]}, "nodes": [CP1, W1 | {"image": "next"}]})
    (warning,) = found(upgrade(stack, 13, running=RELEASES[13]), "containerd-nri")
    assert str(warning).startswith("images.next.talos: v1.14.2 changes w1: ")
    assert nodes(upgrade(pasted(stack, warning.hint), 13, running=RELEASES[13]), "containerd-nri") == ()


@pytest.mark.parametrize(("minor", "running"), [(14, "v1.14.1"), (14, RELEASES[14]), (13, RELEASES[14])])
def test_update_without_a_new_minor_version_has_no_row(upgrade, minor, running):
    change = upgrade(Stack(DHCP), minor, running=running)
    assert [finding for finding in analyze(change, (*ERRORS, *WARNINGS)) if finding.check in SUMMARIES] == []


def test_each_node_gets_the_rows_from_its_own_version_on(upgrade):
    change = upgrade(Stack())
    schematic = change.plan.schematics["cp1"].id
    change.state.releases["cp1"] = InstalledTalos(RELEASES[14], schematic)
    change.state.releases["w1"] = InstalledTalos(RELEASES[12], schematic)
    assert nodes(change, "containerd-nri") == nodes(change, "proc-mem-writes") == WORKER
    assert nodes(change, "ptrace-scope") == nodes(change, "tls-minimum") == ()
    assert "into patches/all/" in found(change, "containerd-nri")[0].hint


def test_held_node_gets_no_warning_but_keeps_its_waiver(upgrade):
    waivers = [{"check": "icmp-redirects", "node": "w1", "reason": "no gateway"}]
    change = upgrade(Stack({"nodes": [CP1, W1 | {"hold": True}], "waivers": waivers}))
    assert nodes(change, "containerd-nri") == CONTROL_PLANE
    assert [warning for warning in warnings(change) if "remove the waiver" in warning] == []


def test_waiver_for_one_node_leaves_the_others_and_is_reported_after_the_upgrade(upgrade):
    stack = Stack({"waivers": [{"check": "time-server-nts", "node": "cp1", "reason": "it reaches the internet"}]})
    assert nodes(upgrade(stack), "time-server-nts") == WORKER
    (leftover,) = warnings(upgrade(stack, running=RELEASES[14]))
    assert leftover.endswith("time-server-nts matches no finding for cp1; remove the waiver")


@pytest.mark.parametrize(
    ("stack", "is_named"),
    [
        (Stack(DHCP | {"network__nameservers": ["192.168.1.2"]}), False),
        (patched("machine: {network: {nameservers: []}}", network__nameservers=None, **DHCP), False),
        (patched("machine: {network: {nameservers: [192.168.1.2]}}", **DHCP), True),
    ],
    ids=["stack file", "empty", "patch"],
)
def test_only_the_nameservers_of_a_patch_must_move_to_the_stack_file(upgrade, stack, is_named):
    (error,) = found(upgrade(stack), "dhcp-search-domains")
    assert error.hint.count("instead of machine.network.nameservers") == is_named


def test_node_with_a_waiver_does_not_get_the_old_behavior(upgrade):
    change = upgrade(Stack(waivers("time-server-nts", node="cp1")))
    assert [final.node.name for final in nodes_with_new_behavior(change, "time-server-nts")] == ["w1"]


@pytest.mark.parametrize(("name", "warning"), [("cp1", ""), ("w1", "matches no finding for w1")])
def test_waiver_after_the_upgrade_is_only_for_a_node_that_keeps_the_old_behavior(upgrade, name, warning):
    change = upgrade(Stack(waivers("time-server-nts", node=name)), running=RELEASES[14])
    state = replace(change.state, record=ChangeRecord(kept={"time-server-nts": ["cp1"]}))
    assert_reports(warnings(replace(change, state=state)), warning)


def test_patch_for_a_volume_reaches_no_node_that_has_only_another_one(upgrade):
    stack = Stack(VOLUMES | {"nodes": [*VOLUMES["nodes"], W1 | {"name": "w2", "address": "192.168.1.99"}]})
    stack.files["node/w2/70-x.yaml"] = volume()
    (error,) = (error for error in found(upgrade(stack), "volume-noexec") if error.location.nodes == WORKER)
    assert "into patches/node/NODE/80-volume-noexec-data.yaml.j2" in error.hint
