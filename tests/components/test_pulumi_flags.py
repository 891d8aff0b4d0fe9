"""A partial update makes each operation completely or leaves it alone, and some resources are never replaced."""

from dataclasses import replace
from functools import cache

import pulumi
import pytest
from talos_stacks.components.changes.operations import ClusterUrns
from talos_stacks.components.update.checks import check_irreplaceable, check_partial_update

from talos_stacks.core import tokens
from talos_stacks.core.internal_variables import UNREACHABLE_VMS
from talos_stacks.engine import invocation
from talos_stacks.lifecycle.node_removal.spec import MACHINE_URN
from talos_stacks.machineconfig import Plan
from talos_stacks.state import StateIndex
from talos_stacks.topology import load
from tests.components.changes.support import (
    PARENT,
    change_of,
    deployed_resources,
    edit_node,
    lab_plan,
    versions,
    without,
)
from tests.components.mocked import requests
from tests.examples import lab_cluster
from tests.topology.stacks import valid
from tests.versions import NEXT_KUBERNETES_PATCH, NEXT_TALOS_PATCH

NODE = "lab-worker-01"
CLUSTER = f"urn:pulumi:lab::talos-stacks::{tokens.CLUSTER}::lab"
OTHER_CONFIG = "**:ConfigurationApply::lab-worker-02"
OWN_RESOURCE = "urn:pulumi:lab::talos-stacks::kubernetes:core/v1:Namespace::apps"
REPLACEMENT = f"the replacement of {NODE}"
REMOVAL = f"the removal of {NODE}"
ADDITION = f"the addition of {NODE}"
TALOS = f"the Talos upgrade of {NODE}"
KUBERNETES = "the Kubernetes upgrade"
RELEASE = f"the replacement of the Release of {NODE}"
CLUSTER_WIDE = {
    "the first update of the cluster": lambda: change_of(bootstrapped=False),
    "the migration from kubeadm": lambda: replace(change_of(), plan=Plan(load(valid("kubeadm")), {}, {})),
    "the rotation of the Talos CA": lambda: change_of(
        lambda cluster: cluster.update(secrets={"rotations": {"talos": 1}})
    ),
    "the change of the contract": lambda: change_of(contract="v1.12"),
    f"the move of {NODE}": lambda: change_of(edit_node(3, address="127.0.10.29")),
}
CHANGES = {
    **CLUSTER_WIDE,
    REMOVAL: lambda: change_of(edit_node(3, retire=True)),
    ADDITION: lambda: change_of(deployed=lab_plan(without(NODE))),
    TALOS: lambda: change_of(versions(talos=NEXT_TALOS_PATCH)),
    KUBERNETES: lambda: change_of(versions(kubernetes=NEXT_KUBERNETES_PATCH)),
}


@cache
def situation(operation):
    change = CHANGES.get(operation, change_of)()
    resources = [item for item in deployed_resources(lab_plan()) if operation != ADDITION or NODE not in item["urn"]]
    return change, ClusterUrns(CLUSTER, StateIndex(resources), "proxmox"), [NODE] if operation == REPLACEMENT else []


@pytest.fixture
def check(monkeypatch):
    def check(operation, flags):
        monkeypatch.setattr(invocation, "invocations", lambda _: [invocation.Invocation(flags.split(), None)])
        return check_partial_update(*situation(operation))

    return check


@pytest.mark.parametrize(
    ("operation", "flags"),
    [
        *((operation, f"{flag} {OTHER_CONFIG}") for operation in CLUSTER_WIDE for flag in ("-t", "-x")),
        *(
            (operation, flags)
            for operation in (REPLACEMENT, REMOVAL, ADDITION)
            for flags in (
                f"-yt **:VmLegacy::{NODE}",
                f"--target **::{NODE}",
                "--target **:BringUp::* --target-dependents",
                f"--exclude {PARENT}${tokens.CONFIGURATION_APPLY}::{NODE}",
                f"--exclude {OWN_RESOURCE} --exclude-dependents",
            )
        ),
        (REMOVAL, f"--exclude {OTHER_CONFIG}"),
        (RELEASE, f"--target-replace **:Release::{NODE}"),
        (TALOS, f"--target **:Release::{NODE}"),
        (TALOS, f"--exclude **:Release::{NODE}"),
        (KUBERNETES, "--target **:Kubernetes::*"),
        (KUBERNETES, f"--target {OTHER_CONFIG}"),
    ],
)
def test_partial_update_never_splits_an_operation(check, operation, flags):
    (error,) = check(operation, flags)
    assert f"might leave {operation} half done; run a whole update with `talos-stacks up" in error


@pytest.mark.parametrize(
    ("operation", "flags"),
    [
        *((operation, flags) for operation in CHANGES for flags in ("", "-t **", f"--exclude {OWN_RESOURCE}")),
        *(
            (operation, flags)
            for operation in (REPLACEMENT, REMOVAL, ADDITION)
            for flags in (f"-t {OTHER_CONFIG} --target-dependents=false", f"-x **::{NODE} --exclude-dependents")
        ),
        ("none", f"--target-replace {OTHER_CONFIG} --target-dependents"),
        (REPLACEMENT, f"--replace **:Membership::{NODE}"),
        (ADDITION, f"--exclude {OTHER_CONFIG}"),
        (TALOS, f"--target **::{NODE}"),
        (TALOS, f"--exclude **::{NODE}"),
        (KUBERNETES, "-t **:Kubernetes::* -t **:ConfigurationApply::*"),
        (KUBERNETES, f"--target {OWN_RESOURCE}"),
    ],
)
def test_partial_update_may_make_all_of_an_operation_or_none(check, operation, flags):
    assert check(operation, flags) == []


@pytest.mark.parametrize(("owner", "is_split"), [(NODE, True), ("lab-worker-02", False)])
def test_programs_own_machine_is_part_of_its_nodes_removal(monkeypatch, owner, is_split):
    machine = "urn:pulumi:lab::talos-stacks::hcloud:index/server:Server::server"
    resources = [
        {**item, "inputs": {MACHINE_URN: machine}} if item["urn"].endswith(f"{tokens.MEMBERSHIP}::{owner}") else item
        for item in deployed_resources(lab_plan())
    ]
    monkeypatch.setattr(invocation, "invocations", lambda _: [invocation.Invocation(["--target", machine], None)])
    errors = check_partial_update(CHANGES[REMOVAL](), ClusterUrns(CLUSTER, StateIndex(resources), "bare-metal"), [])
    assert any(f"might leave {REMOVAL} half done" in error for error in errors) is is_split


def test_target_replace_leads_to_replace(check, monkeypatch):
    monkeypatch.setenv("PULUMI_OPTION_TARGET_REPLACE", f"**::{NODE}")
    (error,) = check(REPLACEMENT, "")
    assert error.startswith("--target-replace ") and f"`talos-stacks up --replace '**::{NODE}'`" in error


@pytest.mark.parametrize("is_preview", [True, False])
def test_only_a_preview_may_exclude_the_vms_of_an_offline_host(check, monkeypatch, is_preview):
    monkeypatch.setenv(UNREACHABLE_VMS, NODE)
    monkeypatch.setattr("pulumi.runtime.settings.get_monitor", lambda: None)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: is_preview)
    assert bool(check(REMOVAL, f"--refresh --exclude **:VmLegacy::{NODE}")) is not is_preview


@pytest.mark.parametrize(
    "token", [tokens.SECRETS, tokens.ROTATED_SECRETS, tokens.TALOS_ACCESS, tokens.IMAGE_FILE, "pulumi:providers:talos"]
)
def test_harmful_replacement_is_rejected(monkeypatch, token):
    resource = {"urn": f"{PARENT}${token}::one", "type": token}
    assert check_irreplaceable(StateIndex([resource])) == []
    assert "state untaint" in check_irreplaceable(StateIndex([{**resource, "taint": True}]))[0]
    monkeypatch.setenv("PULUMI_OPTION_REPLACE", "**::one")
    assert "leave it out of --replace" in check_irreplaceable(StateIndex([resource]))[0]


@pytest.mark.parametrize(
    ("option", "pattern", "message"),
    [
        ("TARGET", OTHER_CONFIG, "might leave the first update"),
        ("REPLACE", CLUSTER, "Cluster lab: cannot be replaced"),
        ("REPLACE", "**:BringUp::*", "BringUp bring-up: cannot be replaced"),
    ],
)
def test_program_checks_the_flags(monkeypatch, option, pattern, message):
    monkeypatch.setenv(f"PULUMI_OPTION_{option}", pattern)
    with pytest.raises(pulumi.RunError, match=message):
        requests(lab_cluster(), preview=True)


def test_preview_rejects_the_exclusion_of_a_vm_whose_host_is_online(check, monkeypatch):
    monkeypatch.setattr("pulumi.runtime.settings.get_monitor", lambda: None)
    monkeypatch.setattr("pulumi.runtime.is_dry_run", lambda: True)
    assert "half done" in check(REMOVAL, f"--refresh --exclude **:VmLegacy::{NODE}")[0]
