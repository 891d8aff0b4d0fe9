"""Two files that contradict each other are reported, unless their numbers or their directories order them."""

import pytest

from talos_stacks.machineconfig import Patch, make_plan
from talos_stacks.machineconfig.checks import WARNING_CHECKS, conflicts, patch_findings
from talos_stacks.machineconfig.layers import merge_order
from tests.machineconfig.stacks import IN_FIELDS, raw, stack, write

TOPOLOGY = stack(versions=IN_FIELDS)
CHECKS = [check for check in WARNING_CHECKS if check.id == conflicts.PATCH_CONFLICT]
MAX_PODS = "machine: {kubelet: {extraConfig: {maxPods: %s}}}"
MTU = "machine: {network: {interfaces: [{interface: %s, mtu: %s}]}}"
JSON_PATCH = "[{op: %s, path: /machine/%s, value: %s}]"
OBJECT = "{apiVersion: %s, kind: %s, metadata: {name: a, namespace: %s}, data: {b: %s}}\n"


def conflicts_in(files: dict[str, str], *, is_built_in: bool = False):
    first, *others = (Patch(source, files[source]) for source in sorted(files, key=merge_order))
    patches = [Patch(first.source, first.text, is_built_in=is_built_in), *others]
    return list(patch_findings(TOPOLOGY, {"w1": patches}, CHECKS))


@pytest.mark.parametrize(
    ("names", "count"),
    [
        (("all/70-kubelet.yaml", "all/70-kubelet_BACKUP_4242.yaml"), 1),
        (("all/70-kubelet.yaml", "all/070-other.yaml"), 1),
        (("all/70-kubelet.yaml", "all/Copy of 70-kubelet.yaml"), 1),
        (("all/kubelet.yaml", "all/old-kubelet.yaml"), 1),
        (("all/70-kubelet.yaml", "all/71-kubelet.yaml"), 0),
        (("all/70-kubelet.yaml", "worker/70-kubelet.yaml"), 0),
        (("all/kubelet.yaml", "node/w1/kubelet.yaml"), 0),
    ],
)
def test_only_different_numbers_or_directories_order_two_values(names, count):
    findings = conflicts_in(dict(zip(names, (MAX_PODS % 250, MAX_PODS % 50), strict=True)))
    assert [finding.blocks_if_new for finding in findings] == [True] * count


def test_any_file_may_override_a_built_in_patch():
    assert not conflicts_in({"all/40-kubelet.yaml": MAX_PODS % 1, "all/kubelet.yaml": MAX_PODS % 2}, is_built_in=True)


@pytest.mark.parametrize(
    ("first", "second", "is_conflict"),
    [
        (MAX_PODS % 50, MAX_PODS % 50, False),
        (MAX_PODS % 50, MAX_PODS % "null", False),
        (MAX_PODS % "{$patch: delete}", MAX_PODS % 50, False),
        ("machine: {time: {disabled: yes}}", "machine: {time: {disabled: true}}", False),
        ("machine: {time: {disabled: yes}}", "machine: {time: {disabled: false}}", True),
        ("machine: {certSANs: [a]}", "machine: {certSANs: [b]}", False),
        ("cluster: {network: {podSubnets: [10.1.0.0/16]}}", "cluster: {network: {podSubnets: [10.2.0.0/16]}}", True),
        (MTU % ("eth1", 1500), MTU % ("eth2", 9000), False),
        (MTU % ("eth1", 1500), MTU % ("eth1", 9000), True),
        (JSON_PATCH % ("add", "certSANs/-", "a"), JSON_PATCH % ("add", "certSANs/-", "b"), False),
        (MAX_PODS % 50, JSON_PATCH % ("replace", "kubelet/extraConfig/maxPods", 60), True),
        ("{kind: SysctlConfig, params: {a: '1'}}", "{kind: SysctlConfig, params: {a: '2'}}", True),
        ("{kind: SysctlConfig, params: {a: '1'}}", "{kind: SysfsConfig, params: {a: '2'}}", False),
        ("{kind: LinkConfig, name: a, mtu: 1}", "{kind: LinkConfig, name: b, mtu: 2}", False),
        ("machine: [", MAX_PODS % 50, False),
    ],
)
def test_conflict_is_a_value_that_the_merge_would_drop(first, second, is_conflict):
    assert len(conflicts_in({"all/70-a.yaml": first, "all/70-b.yaml": second})) == is_conflict


def test_finding_shows_no_value():
    files = {f"all/{name}.yaml": f"machine: {{env: {{PASSWORD: hush-{name}}}}}" for name in "ab"}
    (finding,) = conflicts_in(files)
    assert "hush" not in repr(finding)


def test_directory_that_the_nodes_share_is_compared_once():
    topology = stack(
        nodes=[
            raw()["nodes"][0],
            *(
                raw()["nodes"][1] | {"name": f"w{n}", "address": f"192.168.1.{130 + n}", "vmId": 300 + n}
                for n in range(20)
            ),
        ]
    )
    patches = [Patch(f"all/{name}.yaml", MAX_PODS % 7) for name in ("once-a", "once-b")]
    before = conflicts._conflicts.cache_info().misses
    assert not list(patch_findings(topology, {node.name: patches for node in topology.nodes}, CHECKS))
    assert conflicts._conflicts.cache_info().misses == before + 1


@pytest.mark.slow
@pytest.mark.parametrize(
    ("first", "second", "titles"),
    [
        (("v1", "ConfigMap", "apps", "c"), ("v1", "ConfigMap", "apps", "d"), ["ConfigMap apps/a"]),
        (("v1", "Secret", "apps", "Yw=="), ("v1", "Secret", "apps", "ZA=="), ["Secret apps/a"]),
        (("a.net/v1", "Login", "default", "c"), ("a.net/v2", "Login", "''", "c"), ["Login a"]),
        (("v1", "ConfigMap", "apps", "c"), ("v1", "ConfigMap", "apps", "'c'"), []),
        (("v1", "ConfigMap", "apps", "c"), ("v1", "ConfigMap", "other", "d"), []),
        (("a.net/v1", "Login", "apps", "c"), ("b.net/v1", "Login", "apps", "d"), []),
    ],
)
def test_object_may_be_in_two_manifest_files_only_with_the_same_contents(first, second, titles, tmp_path):
    files = {"manifests/a/one.yaml": OBJECT % first, "manifests/b/two.yaml": OBJECT % second}
    plan = make_plan(raw(manifests__folders=["a", "b"]), patches=write(tmp_path / "patches", files))
    found = [finding for finding in plan.warned if finding.check == conflicts.OBJECT_CONFLICT]
    assert [finding.value for finding in found] == titles
    assert all(finding.blocks_if_new and all(file in str(finding) for file in files) for finding in found)
