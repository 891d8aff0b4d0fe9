"""The model of the Pulumi state, and the rule that no other code decodes a state."""

import ast
import re
from dataclasses import FrozenInstanceError

import pytest
from talos_stacks.components.nodes.proxmox.deployed import deployed_vms

from talos_stacks.cli.commands.doctor.platforms.base import Access
from talos_stacks.pulumi_state import DeployedCluster, StateIndex, deprecated, tokens
from tests.checkout import ROOT

VM = "proxmoxve:index/vmLegacy:VmLegacy"
ENTRY_KEYS = {
    *("urn", "inputs", "outputs", "delete", "pendingReplacement", "protect", "taint", "initErrors"),
    *("replaceWith", "replacementTrigger", "retainOnDelete", "propertyDependencies", "ignoreChanges"),
}
OTHER_FORMATS = (
    "talos_stacks/cli/commands/preview/",  # the steps of a preview
    "talos_stacks/cli/output/progress/rows.py",  # the engine's events
    "talos_stacks/pulumi_cli/plans.py",
    "talos_stacks/lifecycle/provider/",  # the properties in a provider's request
)


def vm(name, memory, **marks):
    urn = f"urn:pulumi:a::b::{tokens.PROXMOX_NODE}${VM}::{name}"
    return {"urn": urn, "type": VM, "outputs": {"memory": memory}, **marks}


FAILED_REPLACEMENTS = [vm("a", 2), vm("a", 1, delete=True), vm("b", 1, pendingReplacement=True)]


def source_nodes():
    for file in (*ROOT.glob("components/**/*.py"), *ROOT.glob("talos_stacks/**/*.py")):
        name = file.relative_to(ROOT).as_posix()
        if not name.startswith(("talos_stacks/pulumi_state/", "talos_stacks/deprecated/")):
            yield from ((name, node) for node in ast.walk(ast.parse(file.read_text())))


def violation(name, node):
    match node:
        case ast.Subscript(slice=ast.Constant(key)) | ast.Call(ast.Attribute(attr="get"), [ast.Constant(key), *_]):
            return key in ENTRY_KEYS and not name.startswith(OTHER_FORMATS) and f"use StateResource for {key}"
        case ast.ImportFrom("talos_stacks.pulumi_state", aliases):
            old = {alias.name for alias in aliases if not alias.asname} & {"MEMBERSHIP_TYPE", *functions_of(deprecated)}
            return old and f"use StateIndex instead of {old}"
        case ast.Constant(str(text)):
            is_token = re.fullmatch(r"(talos(-stacks|-lifecycle)?|pulumi):[\w/-]+:[A-Z]\w+", text)
            return is_token and f"take {text} from pulumi_state.tokens"
    return None


def functions_of(module):
    return [name for name, value in vars(module).items() if getattr(value, "__module__", "") == module.__name__]


def test_only_the_model_decodes_entries_and_spells_type_tokens():
    assert [f"{name}:{node.lineno}: {fix}" for name, node in source_nodes() if (fix := violation(name, node))] == []


def test_queries_differ_in_what_a_failed_replacement_left():
    state = StateIndex(FAILED_REPLACEMENTS)
    assert len(list(state)) == 3
    assert list(state.recorded(VM)) == ["a", "b"]
    assert list(state.existing("VmLegacy")) == list(state.machines) == ["a"]


def test_doctor_counts_only_existing_vms():
    assert Access("a", {}, FAILED_REPLACEMENTS).deployed("proxmoxve", "VmLegacy") == {"a": {"memory": 2}}


def test_superseded_vm_does_not_hide_its_successor():
    assert {name: item.outputs for name, item in deployed_vms(FAILED_REPLACEMENTS).items()} == {"a": {"memory": 2}}


def test_bootstrap_outside_of_the_cluster_component_does_not_count():
    def entry(*types):
        return {"urn": f"urn:pulumi:a::b::{'$'.join(types)}::c", "type": types[-1]}

    assert not DeployedCluster.of(StateIndex([entry(tokens.CLUSTER), entry(tokens.BOOTSTRAP)])).is_bootstrapped
    inside = [entry(tokens.CLUSTER), entry(tokens.CLUSTER, tokens.BOOTSTRAP)]
    assert DeployedCluster.of(StateIndex(inside)).is_bootstrapped


def test_deployed_cluster_is_immutable():
    with pytest.raises(FrozenInstanceError):
        DeployedCluster().is_bootstrapped = True
