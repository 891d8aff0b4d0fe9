"""Whatever an import writes, `raise-contract` brings to the newest contract without an edit."""

import json
import os
from dataclasses import replace
from pathlib import Path

import pytest

from talos_stacks.cli.commands.raise_contract import report_text
from talos_stacks.machineconfig.contracts.file_edits import write
from talos_stacks.machineconfig.contracts.meaning import find_differences, meaning
from talos_stacks.machineconfig.diff import normalize_configs
from talos_stacks.migration.talos import SourcePatch
from talos_stacks.migration.talos.rederive import derivable_files
from tests.migration.talos.clusters import MANIFEST, NAME, PLAIN, STATIC, OlderCluster
from tests.migration.talos.generated import ACCEPTED_CA, OTHER_CA, random_configs, searched
from tests.migration.talos.imported import import_example
from tests.migration.talos.raising import next_plan, raise_fully
from tests.oracle.library import query_library
from tests.projects import read_files

pytestmark = pytest.mark.slow

CI_SEEDS = (0, 1, 11, 38)
CLUSTER = OlderCluster(image=f"factory.talos.dev/metal-installer/{PLAIN}:v1.14.1")
PODS = "machine:\n  kubelet:\n    extraConfig:\n      maxPods: 200 # large nodes\n"


@pytest.mark.parametrize("seed", [*CI_SEEDS, *searched("raise", 40)])
@pytest.mark.needs("talos-library")
def test_random_cluster_needs_no_waiver_and_keeps_its_meaning(seed: int, tmp_path: Path) -> None:
    texts = random_configs(seed)
    imported = import_example(texts, tmp_path)
    assert not imported.result.waived, "\n".join(map(str, imported.result.waived))
    raised = {name: config.text for name, config in raise_fully(imported).items()}
    old, new = (
        {name: meaning(normalize_configs([side[name]], "v1.14.1")[0]) for name in texts} for side in (texts, raised)
    )
    assert [difference.path for difference in find_differences(old, new) if not difference.default] == []
    assert b"hush" not in b"".join(read_files(tmp_path).values())
    for answer in query_library("1.14.1", [{"read": text, "modes": ["metal"]} for text in raised.values()]):
        assert (answer.get("error") or answer["judgements"]["metal"].get("error")) is None


def test_settings_keep_their_files_levels_and_comments(tmp_path: Path) -> None:
    own = (STATIC, NAME, "machine: {{kubelet: {{extraArgs: {{node-labels: 'host={name}'}}}}}}")
    imported = import_example(replace(CLUSTER, own=own, all=(PODS,)), tmp_path, patches=(SourcePatch("pods", PODS),))
    file = imported.patches / "all/71-prod-pods.yaml.j2"
    file.write_text(file.read_text().replace("{% endif", "# ask first\n{% endif"))
    raise_fully(imported)
    lines = ["# ask first", "apiVersion: v1alpha1", "kind: KubeletConfig", "config:", "  maxPods: 200 # large nodes"]
    assert file.read_text().splitlines()[1:-1] == lines


def test_list_that_a_role_adds_to_at_its_start_stays_shared(tmp_path: Path) -> None:
    shared, own = (f"machine: {{files: [{{path: /var/{name}, op: create, content: a}}]}}" for name in ("all", "own"))
    raised = raise_fully(import_example(replace(CLUSTER, controlplane=(shared,), worker=(own, shared)), tmp_path))
    assert [file["path"] for file in raised["worker-1"].find("machine", "files")] == ["/var/own", "/var/all"]
    files = sorted(name for name, text in read_files(tmp_path / "patches").items() if b"/var/" in text)
    assert files == ["all/70-prod-role-files.yaml.j2", "all/71-prod-files.yaml.j2"]


def test_manifests_stay_in_their_files_and_keep_their_secrets(tmp_path: Path) -> None:
    secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: login}\nstringData: {word: hush}\n"
    texts = {"login": secret, "plain": MANIFEST, "windows": secret.replace("\n", "\r\n")}
    manifests = [{"name": name, "contents": text} for name, text in texts.items()]
    patches = (json.dumps({"cluster": {"inlineManifests": manifests}}), "cluster: {network: {cni: {name: none}}}")
    imported = import_example(replace(CLUSTER, controlplane=patches), tmp_path)
    assert len([file for file in derivable_files(tmp_path, imported.plan()).values() if "include(" in file]) == 1
    documents = raise_fully(imported)["cp-1"].of_kind("KubeInlineManifestConfig")
    assert {document.name: document.values["manifest"] for document in documents} == texts
    assert b"".join(read_files(tmp_path / "patches").values()).count(b"include(") == len(texts)


def test_own_ipv6_node_mask_is_kept(tmp_path: Path) -> None:
    subnets = "podSubnets: [10.244.0.0/16, 'fd00:1::/96'], serviceSubnets: [10.96.0.0/12, 'fd00:2::/112']"
    mask = "cluster: {controllerManager: {extraArgs: {node-cidr-mask-size-ipv6: '108'}}}"
    example = replace(CLUSTER, all=(f"cluster: {{network: {{{subnets}}}}}",), controlplane=(mask,))
    raised = raise_fully(import_example(example, tmp_path))
    assert all("nodeCIDRMaskSizeIPv6: 108" in config.text for config in raised.values())


def test_later_edits_and_patches_of_the_owner_are_kept(tmp_path: Path) -> None:
    imported = import_example(replace(CLUSTER, all=(PODS,)), tmp_path)
    edited, added = (imported.patches / f"all/{name}" for name in ("71-prod-kubelet.yaml.j2", "80-label.yaml"))
    edited.write_text(edited.read_text().replace("200", "{{ 100 * 2 }}"))
    added.write_text("machine: { nodeLabels: { example.net/rack: r7 } }\n")
    raise_fully(imported)
    assert "kind: KubeletConfig\nconfig:\n  maxPods: {{ 100 * 2 }}\n" in edited.read_text()
    assert [name for name, text in read_files(imported.patches).items() if b"r7" in text] == ["all/80-label.yaml"]


def test_patch_of_the_project_that_the_import_undid_stays_undone(tmp_path: Path) -> None:
    (tmp_path / "patches/all").mkdir(parents=True)
    (tmp_path / "talos-stacks.json").write_text("{}")
    (tmp_path / "patches/all/70-large.yaml").write_text(PODS)
    assert "maxPods" not in raise_fully(import_example(CLUSTER, tmp_path))["cp-1"].text


def test_secret_that_is_a_number_or_an_address_keeps_its_value(tmp_path: Path) -> None:
    patch = "machine: {network: {nameservers: [10.1.0.53], interfaces: [{interface: eth1, mtu: 1437}]}}"
    imported = import_example(replace(CLUSTER, all=(patch,)), tmp_path, {"MTU": "1437", "DNS": "10.1.0.53"})
    text = raise_fully(imported)["cp-1"].text
    assert "mtu: 1437" in text and "10.1.0.53" in text


def test_secret_that_needs_another_encoding_is_left_to_the_owner(tmp_path: Path) -> None:
    import_example(replace(CLUSTER, controlplane=(ACCEPTED_CA,)), tmp_path, {"CA": OTHER_CA})
    report = report_text(next_plan(tmp_path))
    assert "by hand first:\n  cp-1 and cp-2: cluster.acceptedCAs is replaced by acceptedCAs in a Kube" in report


@pytest.mark.parametrize("is_switched", [False, True])
def test_interrupted_raise_resumes(is_switched: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    imported = import_example(replace(CLUSTER, all=("cluster: {network: {cni: {name: none}}}", PODS)), tmp_path)
    edits, move = next_plan(tmp_path).edits, os.replace

    def interrupt(source: Path, target: Path) -> None:
        if Path(target).name != "Pulumi.prod.yaml" or is_switched:
            move(source, target)
        if Path(target).name == "Pulumi.prod.yaml":
            raise KeyboardInterrupt

    with monkeypatch.context() as patched, pytest.raises(KeyboardInterrupt):
        patched.setattr(os, "replace", interrupt)
        write(tmp_path, edits)
    raise_fully(imported)
    files = read_files(tmp_path)
    assert [files.get(edit.new.name) for edit in edits] == [edit.new.content for edit in edits]


@pytest.mark.parametrize("secrets", [{}, {"mtu": "1437"}], ids=["derived_again", "converted_alone"])
def test_files_are_joined_to_as_many_as_the_source_has_and_can_be_raised(
    secrets: dict[str, str], tmp_path: Path
) -> None:
    texts = {"pods": PODS, "motto": "machine: {env: {A: b}}", "etcd": "cluster: {etcd: {extraArgs: {log-level: warn}}}"}
    texts["unused"] = "machine: {nodeLabels: {a: b}}"
    link = "{{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, mtu: 1437, addresses: [{{address: {address}/24}}]}}"
    vip = "{apiVersion: v1alpha1, kind: Layer2VIPConfig, name: 10.1.0.10, link: eth0}"
    example = replace(CLUSTER, own=(link, NAME), all=(PODS, texts["motto"]), controlplane=(texts["etcd"], vip))
    sources = tuple(SourcePatch(name, text) for name, text in texts.items())
    imported = import_example(example, tmp_path, secrets, patches=sources)
    files = sorted(file.removesuffix(".yaml.j2") for file in imported.result.files if file.startswith("patches/"))
    in_all = [f"patches/all/71-prod-{topic}" for topic in ("motto", "network", "pods")]
    assert files == [*in_all, "patches/controlplane/71-prod-etcd"] and not imported.waived
    raised = raise_fully(imported)
    assert [bool(config.vips) for config in raised.values()] == [True, True, False]
    assert all("mtu: 1437" in config.text for config in raised.values())
