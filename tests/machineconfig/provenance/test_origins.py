"""Every value has a history, and the files in that history are enough to reproduce the value."""

from collections import defaultdict
from collections.abc import Iterator, Sequence
from functools import lru_cache
from pathlib import Path as FolderPath
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.paths import (
    Path,
    find_path,
    format_config_path,
    leaves,
    similar_paths,
    title_of,
    value_at,
)
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.provenance.origins import Origins, trace_origins
from talos_stacks.machineconfig.provenance.trace import ValueEvents
from talos_stacks.machinery import ConfigError, GenerateArgs, generate_configuration
from talos_stacks.machinery.yaml.load import load
from tests.machineconfig import golden
from tests.machineconfig.stacks import OLD, PATCHES, render_cluster, rendered, stack, write

pytestmark = pytest.mark.slow

ARGS = GenerateArgs("demo", "https://192.0.2.1:6443", "worker", placeholder_bundle())
OLD_ARGS = GenerateArgs("demo", "https://192.0.2.1:6443", "controlplane", placeholder_bundle(), "v1.11", "1.33.1")


def nodes() -> Iterator[Any]:
    """Yield one node of each role in each stack."""
    for name, topology in golden.stacks().items():
        patches = render_cluster(topology, root=PATCHES)
        for node in {node.role: node for node in topology.nodes}.values():
            args = generate_args(topology, node, (), placeholder_bundle())
            yield pytest.param(args, patches[node.name], id=f"{name}-{node.name}")


NODES = list(nodes())


def generate(args: GenerateArgs, patches: Sequence[Patch]) -> dict[str, Any]:
    """Generate the config as the provider does, independently of the code under test."""
    texts = tuple(patch.text for patch in patches)
    text = generate_configuration(GenerateArgs(**{**vars(args), "patches": texts}))
    return {title_of(values): values for values in load(text) if values}


def source_files(result: Origins, title: str, path: Path) -> frozenset[str]:
    """Return the files in a value's history. For a list entry, use the whole list, since positions depend on it."""
    outermost = next((path[:index] for index, part in enumerate(path) if isinstance(part, int)), path)
    chains = [result.steps(title, (*outermost, *p)) for p, _ in leaves(value_at(result.documents[title], outermost))]
    deletions = [
        steps for document, place, steps in result.removed if document == title and place[: len(outermost)] == outermost
    ]
    return frozenset(step.origin.file for steps in (*chains, *deletions) for step in steps)


def check_replay(args: GenerateArgs, patches: Sequence[Patch]) -> Origins:
    """Reproduce every value from only the files in its history."""
    result = trace_origins(args, patches)
    assert result.documents == generate(args, patches)

    @lru_cache
    def regenerate(files: frozenset[str]) -> dict[str, Any]:
        return generate(args, [patch for patch in patches if patch.source in files])

    for title, path, value, _ in result.all():
        assert value_at(regenerate(source_files(result, title, path))[title], path) == value, format_config_path(
            title, path
        )
    return result


@pytest.mark.parametrize(("args", "patches"), NODES)
def test_history_files_reproduce_each_value(args: GenerateArgs, patches: tuple[Patch, ...]) -> None:
    check_replay(args, patches)


@pytest.mark.parametrize(("args", "patches"), NODES)
def test_history_files_reproduce_each_list_entry(args: GenerateArgs, patches: tuple[Patch, ...]) -> None:
    result = trace_origins(args, patches)
    for title, path, value, steps in result.all():
        if isinstance(path[-1], int) and not any(isinstance(part, int) for part in path[:-1]):
            files = {step.origin.file for step in steps}
            partial = generate(args, [patch for patch in patches if patch.source in files])
            assert value in value_at(partial[title], path[:-1]), format_config_path(title, path)


@pytest.mark.parametrize(("args", "patches"), NODES)
def test_step_line_mentions_the_key_or_value(args: GenerateArgs, patches: tuple[Patch, ...]) -> None:
    rows: dict[tuple[str, int | None], str] = defaultdict(str)  # one template line may render as several
    for patch in patches:
        for number, text in enumerate(patch.text.splitlines(), 1):
            rows[patch.source, patch.line(number)] += text
    for title, path, _, steps in trace_origins(args, patches).all():
        for step in steps:
            if (step.origin.file, step.origin.line) in rows and not step.deleted:
                row = rows[step.origin.file, step.origin.line]
                assert str(path[-1]) in row or str(step.value) in row, (
                    format_config_path(title, path),
                    step.origin,
                    row,
                )


@pytest.mark.parametrize(("args", "patches"), NODES)
def test_removing_the_last_file_restores_the_earlier_value(args: GenerateArgs, patches: tuple[Patch, ...]) -> None:
    result = trace_origins(args, patches)
    for source in {patch.source for patch in patches}:
        without = trace_origins(args, [patch for patch in patches if patch.source != source])
        for title, path, _, steps in result.all():
            if steps[-1].origin.file != source or any(isinstance(part, int) for part in path):
                continue
            earlier = [step for step in steps if step.origin.file != source]
            try:
                remaining: ValueEvents = without.steps(title, path)
            except LookupError:
                remaining = ()
            assert [step.value for step in remaining] == [step.value for step in earlier], format_config_path(
                title, path
            )


@pytest.mark.parametrize(("args", "patches"), NODES)
def test_formatted_path_can_be_looked_up(args: GenerateArgs, patches: tuple[Patch, ...]) -> None:
    result = trace_origins(args, patches)
    for title, path, _, _ in result.all():
        assert find_path(result.documents, format_config_path(title, path)) == (title, path)


POOL = (
    "machine:\n  sysctls:\n    vm.a: '1'\n    vm.b: '2'\n",
    "machine:\n  sysctls:\n    vm.a: '3'\n",
    "machine:\n  sysctls:\n    vm.a:\n      $patch: delete\n",
    "machine:\n  sysctls:\n    $patch: delete\n",
    "machine:\n  certSANs: [a.example, b.example]\n",
    "machine:\n  certSANs:\n    - b.example\n    - c.example\n",
    "cluster:\n  network:\n    podSubnets: [10.1.0.0/16, 10.2.0.0/16]\n",
    "cluster:\n  network:\n    podSubnets:\n      - 10.3.0.0/16\n",
    "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        addresses: [192.0.2.5/24]\n",
    "machine:\n  network:\n    interfaces:\n      - interface: eth1\n        mtu: 9000\n"
    "      - interface: eth0\n        dhcp: false\n",
    "machine:\n  network:\n    interfaces:\n      - interface: eth0\n        $patch: delete\n",
    "machine:\n  install:\n    disk: ''\n    wipe: true\n",
    "machine:\n  install:\n    disk: /dev/vda\n",
    "machine:\n  kubelet:\n    extraArgs:\n      v: '4'\n    extraConfig:\n      maxPods: 200\n"
    "      list: [1, {a: b}]\n",
    "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 100\n      list: [2]\n",
    "apiVersion: v1alpha1\nkind: HostnameConfig\nhostname: demo\nauto: 'off'\n",
    "apiVersion: v1alpha1\nkind: HostnameConfig\n$patch: delete\n",
    "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: x\nprovisioning:\n  diskSelector:\n    match: system_disk\n"
    "  minSize: 10GB\n",
    "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: x\nfilesystem:\n  type: xfs\n",
    "machine: {nodeLabels: {zone: a}}\n---\napiVersion: v1alpha1\nkind: TimeSyncConfig\nenabled: true\n",
    "cluster: {apiServer: {admissionControl: [{name: PodSecurity, $patch: delete}]}}\n",
)
JSON = (
    '[{"op": "add", "path": "/machine/certSANs", "value": ["z.example"]}]\n',
    '[{"op": "replace", "path": "/machine/install/disk", "value": "/dev/vdb"}]\n',
    "- op: remove\n  path: /machine/install/disk\n- op: add\n  path: /machine/nodeLabels\n  value: {zone: b}\n",
)


def applicable(args: GenerateArgs, texts: list[str]) -> list[Patch]:
    """Return, as patches, the texts that Talos accepts in this order."""
    patches: list[Patch] = []
    for number, text in enumerate(texts):
        patch = Patch(f"{number:02}.yaml", text)
        try:
            generate(args, [*patches, patch])
        except ConfigError:
            continue
        patches.append(patch)
    return patches


@given(st.lists(st.sampled_from(POOL), max_size=8))
@settings(max_examples=150)
def test_random_patches_produce_a_complete_trace(texts: list[str]) -> None:
    patches = applicable(ARGS, texts)
    result = trace_origins(ARGS, patches)
    assert result.documents == generate(ARGS, patches)
    lines = {patch.source: patch.text.splitlines() for patch in patches}
    for title, path, value, steps in result.all():
        for step in steps:
            if step.origin.file and step.origin.line is not None and not step.deleted:
                line = lines[step.origin.file][step.origin.line - 1]
                keys = [part for part in path if isinstance(part, str)]
                assert str(step.value) in line or keys[-1] in line or step.value in (None, ""), (
                    title,
                    path,
                    value,
                    line,
                )
    for _, _, steps in result.removed:
        assert steps[-1].deleted and len(steps) > 1 and steps[-1].origin.file


@given(st.lists(st.sampled_from((*POOL, *JSON)), max_size=6))
@settings(max_examples=100)
def test_random_json_and_merge_patches_are_traced(texts: list[str]) -> None:
    patches = applicable(OLD_ARGS, texts)
    assert trace_origins(OLD_ARGS, patches).documents == generate(OLD_ARGS, patches)


def history(result: Origins, text: str) -> list[tuple[str, Any]]:
    title, path = find_path(result.documents, text) or pytest.fail(f"nothing at {text}")
    return [(str(step.origin), step.value) for step in result.steps(title, path)]


def test_history_lists_files_lines_and_values_in_order() -> None:
    result = trace_origins(
        ARGS, [Patch("all/a.yaml", POOL[12]), Patch("node/b.yaml", POOL[11]), Patch("node/c.yaml", POOL[12])]
    )
    assert history(result, "machine.install.disk") == [
        ("Talos defaults for worker, contract v1.13", "/dev/sda"),
        ("patches/all/a.yaml:3", "/dev/vda"),
        ("patches/node/c.yaml:3", "/dev/vda"),
    ]
    assert history(result, "machine.install.wipe")[-1] == ("patches/node/b.yaml:4", True)


def test_list_entries_have_separate_origins() -> None:
    result = trace_origins(ARGS, [Patch(f"{n}.yaml", POOL[n]) for n in (4, 5, 8, 9)])
    assert [history(result, f"machine.certSANs[{index}]")[-1][0] for index in range(4)] == [
        "patches/4.yaml:2",
        "patches/4.yaml:2",
        "patches/5.yaml:3",
        "patches/5.yaml:4",
    ]
    assert history(result, "machine.network.interfaces[0].addresses[0]")[-1][0] == "patches/8.yaml:5"
    assert history(result, "machine.network.interfaces[0].dhcp")[-1][0] == "patches/9.yaml:7"
    assert history(result, "machine.network.interfaces[1].mtu")[-1][0] == "patches/9.yaml:5"


def test_deletion_is_recorded_and_kept_when_set_again() -> None:
    texts = [POOL[0], POOL[2]]
    result = trace_origins(ARGS, [Patch(f"{n}.yaml", text) for n, text in enumerate(texts)])
    ((title, path, steps),) = result.removed
    assert format_config_path(title, path) == 'machine.sysctls["vm.a"]'
    assert [(str(step.origin), step.deleted) for step in steps] == [
        ("patches/0.yaml:3", False),
        ("patches/1.yaml:4", True),
    ]
    restored = trace_origins(ARGS, [Patch(f"{n}.yaml", text) for n, text in enumerate([*texts, POOL[1]])])
    assert restored.removed == ()
    assert [origin for origin, _ in history(restored, "machine.sysctls.vm.a")] == [
        "patches/0.yaml:3",
        "patches/1.yaml:4",
        "patches/2.yaml:3",
    ]


def test_deleted_document_records_all_its_values() -> None:
    result = trace_origins(ARGS, [Patch("0.yaml", POOL[16])])
    assert {format_config_path(title, path) for title, path, _ in result.removed} == {
        "HostnameConfig:apiVersion",
        "HostnameConfig:kind",
        "HostnameConfig:auto",
    }
    assert str(result.origin("HostnameConfig", ("auto",))) == "patches/0.yaml:1"


def test_deleting_a_generated_value_is_recorded_once() -> None:
    topology = stack(allowSchedulingOnControlPlanes=True, versions=OLD)
    node = topology.node("cp1")
    result = trace_origins(generate_args(topology, node, (), placeholder_bundle()), rendered(topology, "cp1"))
    label = "node.kubernetes.io/exclude-from-external-load-balancers"
    removed = [(format_config_path(title, path), str(steps[-1].origin)) for title, path, steps in result.removed]
    assert removed == [(f'machine.nodeLabels["{label}"]', "patches/controlplane/65-scheduling.yaml.j2:6")]


def test_deleting_an_absent_value_leaves_no_trace(tmp_path: FolderPath) -> None:
    text = "machine:\n  sysctls:\n    vm.a:\n      $patch: delete\n  network:\n    nameservers:\n      $patch: delete\n"
    topology = stack()
    patches = rendered(topology, "w1", write(tmp_path, {"all/70-own.yaml": text}))
    result = trace_origins(generate_args(topology, topology.node("w1"), (), placeholder_bundle()), patches)
    assert result.removed == ()
    assert all(not step.origin.file for _, _, _, steps in result.all() for step in steps)


def test_similar_paths_are_suggested() -> None:
    result = trace_origins(ARGS, [Patch("0.yaml", POOL[17])])
    assert similar_paths(result.documents, "machine.instal.disk")[0] == "machine.install.disk"
    assert "UserVolumeConfig/x:provisioning.minSize" in similar_paths(result.documents, "UserVolumeConfig/x.minSize")
    assert find_path(result.documents, "machine.install.disk.x") is None
    assert find_path(result.documents, "UserVolumeConfig/x:provisioning.minSize") is not None
