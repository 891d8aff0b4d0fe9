"""Nodes share the work on their common values. Nothing of one node may reach another, or hide its findings."""

import json
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.machineconfig import PlanError, make_plan
from talos_stacks.machineconfig.final_config import FinalConfig, build_shared_config
from talos_stacks.machineconfig.plan import unchecked_plan
from talos_stacks.machineconfig.provenance.origins import origins_table
from talos_stacks.machinery import parse_configuration
from tests.machineconfig.queries import one_line
from tests.machineconfig.stacks import OLD, raw, stack, write
from tests.versions import CONTRACT_1_13, DEFAULT

NODES = [
    raw()["nodes"][0],
    *({**raw()["nodes"][1], "name": f"w{number}", "address": f"192.168.1.13{number}"} for number in (1, 2, 3)),
]
RULE = "apiVersion: v1alpha1\nkind: NetworkRuleConfig\nname: web\n"
COMMON = {
    "all/70-common.yaml": """
machine:
  sysctls: {a.b: "1", c.d: "2"}
  files: [{path: /var/a, op: create, content: a}, {path: /var/b, op: create, content: b}]
  kubelet: {extraConfig: {featureGates: {A: true, B: true}, clusterDNS: [10.96.0.10]}}
  registries: {mirrors: {docker.io: {endpoints: ["https://a.example.net"]}}}
  network: {interfaces: [{interface: eth1, vlans: [{vlanId: 5, mtu: 1400}]}]}
""",
    "all/71-rule.yaml": f"{RULE}portSelector: {{ports: [80], protocol: tcp}}\ningress: [{{subnet: 10.0.0.0/8}}]\n",
}
OWN_CHANGES = {
    "base value": "machine: {features: {diskQuotaSupport: false}}",
    "map entry": "machine: {sysctls: {a.b: '3'}}",
    "struct in a map": "machine: {registries: {mirrors: {docker.io: {skipFallback: true}}}}",
    "list entry": "machine: {files: [{path: /var/c, op: create, content: c}]}",
    "keyed list entry": "machine: {network: {interfaces: [{interface: eth1, vlans: [{vlanId: 5, mtu: 1300}]}]}}",
    "free-form map": "machine: {kubelet: {extraConfig: {featureGates: {A: false}, clusterDNS: [10.96.0.11]}}}",
    "typed document": f"{RULE}ingress: [{{subnet: 172.16.0.0/12}}]",
    "deleted base value": "machine: {features: {diskQuotaSupport: {$patch: delete}}}",
    "deleted map entry": "machine: {sysctls: {a.b: {$patch: delete}}}",
    "deleted list entry": "machine: {files: [{path: /var/a, $patch: delete}]}",
    "deleted free-form key": "machine: {kubelet: {extraConfig: {featureGates: {A: {$patch: delete}}}}}",
    "deleted document key": f"{RULE}portSelector: {{ports: {{$patch: delete}}}}",
    "deleted document": f"{RULE}$patch: delete",
}


def final_configs(root: Path, files: dict[str, str], **changes: Any) -> dict[str, FinalConfig]:
    topology = stack(nodes=NODES, **changes)
    plan, errors = unchecked_plan(topology, write(root, files))
    assert not errors
    finals = {node.name: build_shared_config(topology, node, plan.patches[node.name]) for node in topology.nodes}
    assert all(isinstance(final, FinalConfig) for final in finals.values()), finals
    return finals


def snapshots(root: Path, files: dict[str, str], **changes: Any) -> dict[str, tuple[str, ...]]:
    """Return each node's text, decoded values and origins, as strings that no later change can affect."""
    return {
        name: (
            final.text,
            repr([document.values for document in final.configuration.documents]),
            repr(origins_table(final.origins)),
        )
        for name, final in final_configs(root, files, **changes).items()
    }


def nodes_with_finding(root: Path, check: str, files: dict[str, str], **changes: Any) -> set[str]:
    with pytest.raises(PlanError) as caught:
        make_plan(raw(**{"nodes": NODES, **changes}), patches=write(root, files))
    return {node for finding in caught.value.findings if finding.check == check for node in finding.location.nodes}


@pytest.mark.parametrize("patch", OWN_CHANGES.values(), ids=OWN_CHANGES)
def test_patch_for_one_node_changes_no_other_node(patch: str, tmp_path: Path) -> None:
    before = snapshots(tmp_path, COMMON)
    after = snapshots(tmp_path, {"node/w2/80-own.yaml": f"{patch}\n"})
    assert all(old != new for old, new in zip(before.pop("w2"), after.pop("w2"), strict=True))
    assert after == before


def test_equal_patches_keep_their_own_origins(tmp_path: Path) -> None:
    files = {f"node/{name}/80-own.yaml": "machine: {sysctls: {a.b: '3'}}\n" for name in ("w1", "w2")}
    finals = final_configs(tmp_path, files)
    sources = [finals[name].source_of(("machine", "sysctls", "a.b")) for name in ("w1", "w2")]
    assert sources == ["patches/node/w1/80-own.yaml:1", "patches/node/w2/80-own.yaml:1"]


def test_removed_keys_are_listed_in_config_order(tmp_path: Path) -> None:
    files = {
        "all/70-a.yaml": "machine: {sysctls: {a: '1', b: '1', c: '1', d: '1', e: '1', f: '1'}}\n",
        "all/71-b.yaml": '[{"op": "replace", "path": "/machine/sysctls", "value": {"g": "1"}}]\n',
    }
    removed = final_configs(tmp_path, files, versions=OLD)["w1"].origins.removed
    assert [path[-1] for _, path, _ in removed if path[1] == "sysctls"] == list("abcdef")


@pytest.mark.parametrize("versions", [OLD, CONTRACT_1_13, DEFAULT], ids=lambda versions: versions["contract"])
def test_sections_equal_the_whole_config_after_all_checks(versions: dict[str, str], tmp_path: Path) -> None:
    block = 'machine: {files: [{path: /var/c, op: create, content: "---\\nmachine:\\n    type: a\\n\\n"}]}\n'
    finals = final_configs(tmp_path, {"all/72-block.yaml": block}, versions=versions)
    make_plan(raw(nodes=NODES, versions=versions), patches=tmp_path)
    for final in finals.values():
        whole = parse_configuration(final.text, versions["talos"])
        assert final.configuration == whole
        assert final.text == whole.text
        assert "content: |+\n            ---\n            machine:\n" in final.text


def test_common_faulty_patch_is_reported_for_every_node(tmp_path: Path) -> None:
    files = {"all/70-x.yaml": "machine: {sysctl: {}}\n"}
    assert nodes_with_finding(tmp_path, "unknown-key", files) == {"cp1", "w1", "w2", "w3"}


def test_template_that_is_faulty_for_one_node_is_reported(tmp_path: Path) -> None:
    files = {"all/70-x.yaml.j2": "machine: {sysctl{{ '' if node.name == 'w3' else 's' }}: {a.b: '1'}}\n"}
    assert nodes_with_finding(tmp_path, "unknown-key", files) == {"w3"}


def test_patch_is_checked_again_for_another_machine_type(tmp_path: Path) -> None:
    files = {"all/70-x.yaml": one_line("KubeNodeConfig", "labels: {node-role.kubernetes.io/a: ''}")}
    assert nodes_with_finding(tmp_path, "worker-label", files) == {"w1", "w2", "w3"}


def test_patch_is_checked_again_for_another_talos_version(tmp_path: Path) -> None:
    files = {"worker/70-x.yaml": "apiVersion: v1alpha1\nkind: StaticHostConfig\nname: 10.0.0.1\nhostnames: [a]\n"}
    changes = {
        "versions": OLD,
        "images__new": {"talos": "v1.12.4"},
        "nodes": [NODES[0], {**NODES[1], "image": "new"}, *NODES[2:]],
    }
    assert nodes_with_finding(tmp_path, "unknown-kind", files, **changes) == {"w2", "w3"}


TEMPLATES = {
    "attribute": "{{ node.data.value | flow }}",
    "item": "{{ node['data'].value | flow }}",
    "method": "{{ node.data.get('value') | flow }}",
    "argument of a method": "{{ {}.get('a', node.data.value) | flow }}",
    "alias": "{% set own = node %}{{ own.data.value | flow }}",
    "filter": "{{ [node] | map(attribute='data.value') | first | flow }}",
    "facts": "{{ facts.node.data.value | flow }}",
    "shadowed": "{% for node in cluster.nodes[2:3] if node.data.value %}{% endfor %}{{ node.data.value | flow }}",
}
EQUAL_VALUES = {
    "types": [1, True, 1.0],
    "nested types": [[0], [False], [-0.0]],
    "order": [{"a": 1, "b": 2}, {"b": 2, "a": 1}, {"a": 1, "b": 2}],
}


@pytest.mark.parametrize("values", EQUAL_VALUES.values(), ids=EQUAL_VALUES)
@pytest.mark.parametrize("template", TEMPLATES.values(), ids=TEMPLATES)
def test_each_node_gets_its_own_values_in_a_template(template: str, values: list[object], tmp_path: Path) -> None:
    workers = [{**node, "data": {"value": value}} for node, value in zip(NODES[1:], values, strict=True)]
    root = write(tmp_path, {"worker/70-x.yaml.j2": f"a: {template}\n"})
    plan, errors = unchecked_plan(stack(nodes=[NODES[0], *workers]), root)
    assert not errors
    texts = [patch.text for name in ("w1", "w2", "w3") for patch in plan.patches[name] if "70-x" in patch.source]
    assert texts == [f"a: {json.dumps(value)}\n" for value in values]


def test_template_is_rendered_once_for_nodes_with_the_same_values(tmp_path: Path) -> None:
    root = write(tmp_path, {"all/70-x.yaml.j2": "a: {{ node.role }} {{ node.data.rack | default(0) }}\n"})
    plan, _ = unchecked_plan(stack(nodes=NODES), root)
    patches = {id(patch): patch.text for own in plan.patches.values() for patch in own if "70-x" in patch.source}
    assert list(patches.values()) == ["a: controlplane 0\n", "a: worker 0\n"]


def test_template_fails_for_the_one_node_that_lacks_a_value(tmp_path: Path) -> None:
    nodes = [*({**node, "data": {"rack": {"row": 1}}} for node in NODES[:3]), NODES[3]]
    _, errors = unchecked_plan(stack(nodes=nodes), write(tmp_path, {"all/70-x.yaml.j2": "a: {{ node.data.rack.row }}"}))
    assert [(error.location.nodes, error.message) for error in errors] == [(("w3",), "node.data has no rack")]
