"""Each error is reported once, with its file and line, and hides no other error."""

from pathlib import Path

import pytest

from tests.machineconfig.queries import document, one_line, plan_errors
from tests.machineconfig.stacks import IN_FIELDS, OLD
from tests.versions import CONTRACT_1_13

pytestmark = pytest.mark.slow


def errors(folder: Path, text: str, file: str = "worker/70-x.yaml", **changes) -> list[str]:
    """Return a patch's errors, without the file name prefix."""
    lines = plan_errors(folder, {file: text}, **changes)
    return [line.partition(f"patches/{file}:")[2] or line for line in lines]


def volume(name: str, *rows: str) -> str:
    return "\n".join(["apiVersion: v1alpha1", "kind: UserVolumeConfig", f"name: {name}", "provisioning:", *rows, ""])


@pytest.mark.parametrize(
    ("text", "place"),
    [
        ("# no\npersist: false\n", "2 (w1): persist must be true"),
        (
            volume("data", "  minSize: 1GB", "  maxSize: 2GB", "  diskSelector:", "    match: a(b"),
            "8 (w1): UserVolumeConfig/data: provisioning.diskSelector.match: ",
        ),
        (volume("data", "  diskSelector: {match: system_disk}", "  minSize: -5GB"), "6 (w1): UserVolumeConfig/data: "),
        (
            "machine:\n  env: {a: b}\n  registries:\n    mirrors:\n      a.b:\n",
            "5 (w1): machine.registries.mirrors.a.b",
        ),
    ],
)
def test_talos_error_has_the_line_of_its_value(text: str, place: str, tmp_path: Path) -> None:
    (line,) = [line for line in errors(tmp_path, text) if "null-deletes" not in line]
    assert line.startswith(place), line


def test_errors_on_the_same_line_are_all_reported(tmp_path: Path) -> None:
    name = volume("db_data", "  minSize: 1GB", "  diskSelector: {match: system_disk}")
    lines = errors(tmp_path, name + document("KubeNodeConfig", 'labels: {"bad key!": ""}'))
    assert [line.rpartition("[")[2] for line in lines] == ["volume-name]", "talos-refuses]"]
    text = 'machine: {nodeLabels: {"bad key!": "", a: "b c"}, install: {extraKernelArgs: [a]}}\n'
    assert [line.rpartition("[")[2] for line in errors(tmp_path, text, versions=IN_FIELDS)] == [
        "kernel-arguments]",
        "talos-refuses]",
        "talos-refuses]",
    ]


def test_duplicate_interface_hides_no_other_error(tmp_path: Path) -> None:
    text = "machine: {network: {interfaces: [{interface: eth1}, {interface: eth1, mtu: 1500}, {mtu: 9000}]}}\n"
    first, second = errors(tmp_path, text, versions=IN_FIELDS)
    assert first.endswith("[interface-twice]")
    assert "set either interface or deviceSelector" in second


@pytest.mark.parametrize(
    "text",
    [
        one_line("KubeletConfig", "defaultRuntimeSeccompProfileEnabled: maybe"),
        one_line("KubeletConfig", "extraArg: {}"),
        "machine: {sysctls: {a: '1', a: '2'}}\n",
        one_line("LinkConfig", "name: eth1, mtu: x"),
    ],
)
def test_undecodable_value_hides_no_other_error(text: str, tmp_path: Path) -> None:
    first, second = errors(tmp_path, one_line("KubeNodeConfig", "labels: {a: 'b c'}") + f"---\n{text}")
    assert first.startswith("3 (w1): ")
    assert second.startswith('1 (w1): KubeNodeConfig: labels: "b c" must be at most 63 letters')


def test_undecodable_value_and_newer_kind_are_both_reported(tmp_path: Path) -> None:
    files = {
        "worker/70-x.yaml": "machine: {install: {wipe: maybe}}\n",
        "worker/71-y.yaml": "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: a\n",
    }
    lines = plan_errors(tmp_path, files, versions=OLD)
    assert [line.rpartition("[")[2] for line in lines] == ["unknown-kind]", "wrong-type]"]


def test_undecodable_value_causes_no_follow_on_error(tmp_path: Path) -> None:
    text = one_line("LinkConfig", "name: eth1, routes: [{gateway: [a]}]")
    (line,) = errors(tmp_path, text)
    assert line.endswith("[wrong-type]")


def test_undecodable_final_config_points_at_the_patch(tmp_path: Path) -> None:
    files = {"worker/70-x.yaml": "machine:\n  install: {grubUseUKICmdline: true}\n"}
    waiver = {"check": "unknown-key", "reason": "x"}
    assert plan_errors(tmp_path, files, versions=OLD, waivers=[waiver]) == (
        "patches/worker/70-x.yaml:2 (w1): machine.install.grubUseUKICmdline requires Talos 1.12 or later; fix"
        " the patch, or the stack file key that the patch reads [cannot-be-merged]",
    )


def test_partial_endpoint_is_reported_with_the_merged_result(tmp_path: Path) -> None:
    (line,) = errors(tmp_path, "cluster: {controlPlane: {endpoint: foo}}\n", "all/70-x.yaml", versions=IN_FIELDS)
    assert line.startswith("1 (cp1, w1): cluster.controlPlane.endpoint is https://192.168.1.120:6443/foo, but the")


def test_yaml_merge_keys_are_checked(tmp_path: Path) -> None:
    """Talos 1.14 rejects them in a map of strings."""
    text = "machine:\n  env: &l {node-role.kubernetes.io/worker: ''}\n  nodeLabels: {<<: *l, a: b}\n"
    (line,) = errors(tmp_path, text, versions=CONTRACT_1_13)
    assert "may not set the label node-role.kubernetes.io/worker on itself" in line


def test_entry_of_a_field_keeps_its_location_beside_a_document_of_the_same_list(tmp_path: Path) -> None:
    pod = "{metadata: {name: %s}, spec: {containers: [{name: a, image: %s}]}}"
    files = {
        "worker/70-a.yaml": one_line("KubeStaticPodConfig", f"name: a, pod: {pod % ('a', 'a')}"),
        "worker/71-b.yaml": f"machine: {{pods: [{pod % ('b', '')}]}}\n",
    }
    (line,) = plan_errors(tmp_path, files)
    assert line.startswith("patches/worker/71-b.yaml:1 (w1): a static pod has no spec.containers[0].image")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        (one_line("KubeProxyConfig", "enabled: true"), "KubeProxyConfig:enabled contradicts network.kubeProxy: false"),
        (
            one_line("DiscoveryServiceConfig", "name: default, $patch: delete"),
            "the absence of DiscoveryServiceConfig/default contradicts network.discovery: true",
        ),
    ],
)
def test_document_that_contradicts_a_stack_key_is_named(text: str, message: str, tmp_path: Path) -> None:
    (line,) = errors(tmp_path, text, "controlplane/70-x.yaml")
    assert line.startswith(f"1 (cp1): {message} in the stack file; ")
