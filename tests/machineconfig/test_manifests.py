"""Manifests of the stack file as patches of the control planes."""

import json
import re
import shutil
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.clients.talos.manifests import declared, objects_of
from talos_stacks.machineconfig import Plan, PlanError, make_plan
from talos_stacks.machineconfig.charts import with_head
from talos_stacks.machineconfig.checks.configuration import Final, made
from talos_stacks.machineconfig.placeholder import filled
from talos_stacks.topology import load
from tests.machineconfig.stacks import PATCHES, raw, write

CHART = {"repository": "https://charts.example.net", "version": "1.2.3", "digest": f"sha256:{'0' * 64}"}
SCALEWAY = {"scaleway": {"region": "fr-par", "zone": "fr-par-1", "project": "one"}, "scalewayNetwork": "two"}
OBJECT = "apiVersion: v1\nkind: {}\nmetadata: {{name: {}}}\n"
KEY = '-----BEGIN KEY-----\n"a: b"\n'
TWO = raw()["nodes"] + [{"name": "cp2", "role": "controlplane", "address": "192.168.1.123", "cores": 4, "memory": 8192}]


def planned(folder: Path, files: dict[str, str], manifests: Any, **changes: Any) -> Plan:
    root = folder / "patches"
    if not root.exists():
        shutil.copytree(PATCHES, root)
    return make_plan(raw(manifests=manifests, **changes), patches=write(root, files))


def refused(folder: Path, files: dict[str, str], manifests: Any, **changes: Any) -> list[str]:
    with pytest.raises(PlanError) as error:
        planned(folder, files, manifests, **changes)
    return list(error.value.lines)


def manifests(plan: Plan, node: str, **secrets: str) -> dict[str, str]:
    """What a machine gets, by name."""
    found: dict[str, str] = {}
    for patch in plan.patches[node]:
        found |= declared(filled(patch, secrets).text).manifests
    return found


def test_all_control_planes_get_the_same_and_workers_none(tmp_path: Path) -> None:
    files = {"manifests/own/one.yaml.j2": "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: {{ cluster.name }}}\n"}
    plan = planned(tmp_path, files, {"folders": ["own", "runtime-classes"]}, nodes=TWO)
    found = manifests(plan, "cp1")
    assert found == manifests(plan, "cp2") and not manifests(plan, "w1")
    names = {name: objects_of(text) for name, text in found.items()}
    assert names == {
        "own-one": ["ConfigMap homelab"],
        "runtime-classes-gvisor": ["RuntimeClass gvisor"],
        "runtime-classes-kata": ["RuntimeClass kata"],
    }


def test_a_manifest_can_be_secrets_as_a_whole(tmp_path: Path) -> None:
    text = '# all of it\n{{ secret("one") }}\n---\n{}\n---\n{{ secret("two") }}\n'
    plan = planned(tmp_path, {"manifests/own/one.yaml.j2": text}, {"folders": ["own"]})
    assert set(plan.secrets) >= {"one", "two"}


def test_a_scaleway_cluster_has_what_its_nodes_need_to_be_scheduled_on(tmp_path: Path) -> None:
    plan = planned(tmp_path, {}, {"folders": ["scaleway"]}, data=SCALEWAY)
    for node in plan.topology.nodes:
        final = made(plan.topology, node, plan.patches[node.name])
        assert isinstance(final, Final) and final.find("cluster", "externalCloudProvider", "enabled") is True
    found = manifests(plan, "cp1", scalewayClusterAccessKey="a: b", scalewayClusterSecretKey="123")
    secret, controller = (yaml.safe_load(found[f"scaleway-{name}"]) for name in ("credentials", "controller"))
    assert secret["stringData"]["SCW_ACCESS_KEY"] == "a: b" and secret["stringData"]["SCW_SECRET_KEY"] == "123"
    assert secret["stringData"]["PN_ID"] == "two"
    pod = controller["spec"]["template"]["spec"]
    assert "node.cloudprovider.kubernetes.io/uninitialized" in {each["key"] for each in pod["tolerations"]}
    assert pod["containers"][0]["envFrom"] == [{"secretRef": {"name": secret["metadata"]["name"]}}]


@pytest.mark.parametrize(("tool", "kinds"), [("argocd", ["Application"]), ("flux", ["GitRepository", "Kustomization"])])
def test_the_hand_off_has_its_key_exactly_as_it_is(tmp_path: Path, tool: str, kinds: list[str]) -> None:
    gitops = {"tool": tool, "repository": "ssh://git@git.example.net/a", "path": "staging", "revision": "refs/tags/v1"}
    hosts = {"knownHosts": ["one ssh-ed25519 A", "two ssh-ed25519 B"]} if tool == "flux" else {}
    folder = "argocd" if tool == "argocd" else "runtime-classes"
    plan = planned(tmp_path, {}, {"folders": [folder], "gitops": gitops | hosts})
    found = manifests(plan, "cp1", gitopsKey=KEY, argocdRedis="123")
    assert tool == "flux" or yaml.safe_load(found["argocd-redis"])["stringData"] == {"auth": "123"}
    assert [each.split()[0] for each in objects_of(found["gitops"])] == kinds
    assert "refs/tags/v1" in found["gitops"] and KEY not in found["gitops"]
    texts = yaml.safe_load(found["gitops-key"])["stringData"]
    assert texts["identity" if tool == "flux" else "sshPrivateKey"] == KEY
    assert texts.get("known_hosts", "") == "\n".join(hosts.get("knownHosts", ()))


def test_a_fault_in_a_manifest_names_its_own_line_and_a_folder_that_is_not_there_the_near_one(tmp_path: Path) -> None:
    files = {"manifests/own/one.yaml.j2": "kind: ConfigMap\n\nmetadata: {name: {{ node.name }}}\n"}
    found = refused(tmp_path, files, {"folders": ["own", "runtime-class"]})
    assert found == [
        "patches/manifests/own/one.yaml.j2:3: knows no node and no facts: all control planes have the same manifests;"
        " take what it needs from cluster",
        "manifests.folders[1]: runtime-class has no manifests: patches/manifests/runtime-class/ is empty or not there;"
        " write runtime-classes",
    ]


def test_a_rendered_chart_is_taken_as_long_as_it_follows_from_the_stack_file(tmp_path: Path) -> None:
    given = {"charts": {"web": {**CHART, "values": {"key": 'a {{ secret("webKey") }}'}}}}
    text = OBJECT.format("ConfigMap", "a") + 'data: {key: "a <secret webKey>", template: "{% if a %}"}\n'
    file = "manifests/homelab/web.yaml"
    whole = with_head(load(raw(manifests=given)), "web", text)
    plan = planned(tmp_path, {file: whole}, given)
    assert yaml.safe_load(manifests(plan, "cp1", webKey=KEY)["web"])["data"] == {
        "key": f"a {KEY}",
        "template": "{% if a %}",
    }
    line = plan.patches["cp1"][-1].line(7)
    assert line and whole.splitlines()[line - 1] == "metadata: {name: a}"
    of_three = f"{text}---\n{OBJECT.format('Secret', 'b')}---\n{OBJECT.format('ConfigMap', 'c')}"
    whole = with_head(load(raw(manifests=given)), "web", of_three)
    plan = planned(tmp_path, {file: whole}, given)
    names = {name: objects_of(each) for name, each in manifests(plan, "cp1", webKey=KEY).items()}
    assert names == {"web": ["ConfigMap a", "ConfigMap c"], "web-secrets": ["Secret b"]}
    for patch in plan.patches["cp1"][-2:]:
        for number, row in enumerate(patch.text.splitlines()[4:], 5):
            there = whole.splitlines()[(patch.line(number) or 0) - 1]
            assert row.strip() == there or "webKey" in there
    assert refused(tmp_path, {file: whole + "a: b\n"}, given) == [
        f"patches/{file}: was changed after it was rendered, and the next rendering would undo that; write it into the"
        " chart's values and run `talos-stacks manifests update`"
    ]
    given["charts"]["web"] |= {"version": "1.2.4", "values": {}}
    assert refused(tmp_path, {file: whole}, given) == [
        f"manifests.charts.web: patches/{file} was rendered with other settings: version, values; run"
        " `talos-stacks manifests update`"
    ]


def test_the_examples_of_the_manual_are_right_and_renovate_follows_them() -> None:
    manual = (PATCHES.parent / "docs/manifests.md").read_text()
    examples = [yaml.safe_load(each.partition("```")[0]) for each in manual.split("```yaml\n")[1:]]
    assert len(examples) == 3
    for each in examples:
        assert load(raw(manifests=each["manifests"])).manifests.charts
    managers = json.loads((PATCHES.parent / "renovate.json").read_text())["customManagers"]
    (renovate,) = next(each["matchStrings"] for each in managers if each["datasourceTemplate"] == "helm")
    found = [each["depName"] for each in re.finditer(renovate.replace("(?<", "(?P<"), manual)]
    assert found == [name for each in examples for name in each["manifests"]["charts"]]


def test_more_than_a_new_machine_takes_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("talos_stacks.machineconfig.checks.final._MAX_MESSAGE_SIZE", 40_000)  # 4 MiB take long to read
    large = f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: a}}\ndata:\n  a: {'b' * 40_000}\n"
    (line, *_) = refused(tmp_path, {"manifests/own/one.yaml": large}, {"folders": ["own"]})
    assert "and a machine without a configuration takes 40000; the largest: cluster.inlineManifests" in line
