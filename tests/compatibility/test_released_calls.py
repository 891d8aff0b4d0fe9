"""Calls that were written for an earlier release keep their meaning."""

import asyncio
import sys
import warnings
from dataclasses import fields, replace
from types import SimpleNamespace
from unittest.mock import AsyncMock, Mock

import pytest

from components.nodes import bare_metal
from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machinery import GenerateArgs, generate, generate_configuration, parse_configuration, read_patches
from talos_stacks.machinery.merge import merge
from talos_stacks.machinery.patches import apply_patches
from talos_stacks.migration.talos import Machine, images, network
from talos_stacks.migration.talos import stack as imported
from talos_stacks.pulumi_cli.stack import MEMBERSHIP_TYPE
from talos_stacks.simulator import control
from talos_stacks.simulator.fake_providers.proxmoxve import vm_changes
from talos_stacks.simulator.fake_providers.proxmoxve.functions import functions
from talos_stacks.simulator.fake_providers.proxmoxve.vm import Vm
from talos_stacks.simulator.fake_providers.resource import Resource
from talos_stacks.simulator.machine.environment import Simulation
from talos_stacks.simulator.machine.mini_apiserver.tokens import Tokens
from talos_stacks.simulator.run import Run
from tests.components.mocked import run_program
from tests.machineconfig.stacks import PATCHES, raw
from tests.migration.talos.clusters import DISK, NAME, STATIC, OlderCluster
from tests.simulator.recorded import JOURNAL, TALOS, report_page

with warnings.catch_warnings(action="ignore", category=DeprecationWarning):
    from talos_stacks.cli.html_report.timeline import Axis, Lane, Span
    from talos_stacks.cli.import_ import rendered
    from talos_stacks.machineconfig.checks.configuration import build_final_config

    from talos_stacks.cli import state
    from talos_stacks.simulator import report

pytestmark = pytest.mark.filterwarnings("ignore:.* is deprecated; use:DeprecationWarning")


def arguments(*patches):
    return GenerateArgs("a", "https://10.1.0.10:6443", "controlplane", placeholder_bundle(), patches=patches)


def config_text(number, image=OlderCluster.image):
    own = STATIC.format(address=f"10.1.0.1{number}", more=""), NAME.format(name=f"cp-{number}")
    return generate_configuration(arguments(*own, DISK, f"machine: {{install: {{image: '{image}'}}}}"))


def erase(value):
    if isinstance(value, dict | list):
        for item in value.values() if isinstance(value, dict) else value:
            erase(item)
        value.clear()


def test_modified_documents_do_not_reach_later_configs():
    args = arguments("machine: {sysctls: {a.b: '1'}}", NAME.format(name="cp-1"))
    before, patches = generate_configuration(args), read_patches(args.patches, args.release)
    base = generate.unpatched_documents(args)
    patched = apply_patches(base, patches, args.release)
    merged = {}
    merge(base[0].struct, merged, patches[0].steps[0].values, args.release)
    assert merged["machine"]["sysctls"] == patched[0].values["machine"]["sysctls"] == {"a.b": "1"}
    erase([merged, *(document.values for document in (*base, *patched))])
    assert generate_configuration(args) == before
    assert apply_patches(generate.unpatched_documents(args), patches, args.release)[0].values["machine"]["sysctls"]


def test_modified_final_config_does_not_reach_the_next():
    plan = make_plan(raw(), patches=PATCHES)
    node = plan.topology.nodes[0]
    first, second = (build_final_config(plan.topology, node, plan.patches[node.name]) for _ in range(2))
    erase([document.values for document in first.configuration.documents])
    assert second.configuration.find("machine", "kubelet", "image")


def test_bare_metal_node_is_still_a_component():
    nodes, args = [], SimpleNamespace(node=SimpleNamespace(address="10.1.0.11"))
    mocks = run_program(lambda: nodes.append(bare_metal.Node("cp-1", args)), preview=True)
    assert mocks.requests["Node", "cp-1"].type == "talos-stacks:bare-metal:Node"
    assert (nodes[0].provisioned.component, nodes[0].provisioned.address) == (nodes[0], "10.1.0.11")


def test_replacement_urns_takes_a_stack_or_its_resources(monkeypatch):
    urn = f"urn:pulumi:a::talos-stacks::{MEMBERSHIP_TYPE}::cp-1"
    resources = [{"urn": urn, "type": MEMBERSHIP_TYPE}]
    assert state.replacement_urns(resources) == state.replacement_urns(resources=resources) == {"cp-1": [urn]}
    monkeypatch.setattr("talos_stacks.cli.deployed.backend.resources", lambda _: resources)
    assert state.replacement_urns(Mock()) == {"cp-1": [urn]}


def test_rehearsal_reports_take_a_duration_and_lanes(tmp_path, monkeypatch):
    monkeypatch.setattr(control, "list_machines", lambda **_: [])
    assert "is up after 12 s" in report.summary(Run("lab", tmp_path / "runs"), seconds=12)
    assert "simulated machines in 12 s" in report_page(tmp_path, JOURNAL[:TALOS], 12)
    axis = Axis([Lane("cp-1", (Span(10, 70, "up", "up"),))])
    assert (axis.at(70), axis.ticks()[0]) == (100, (0, "0:00"))


def test_simulator_classes_keep_their_positional_arguments():
    assert [item.name for item in fields(Simulation)][9:12] == ["machines", "blocked_by_pdb", "members"]
    etcd = AsyncMock(**{"get.return_value": b'{"data": {}}'})
    assert asyncio.run(Tokens(Mock(**{"etcd.local.return_value": etcd})).get("a")) == {"data": {}}
    etcd.get.assert_awaited_once_with("/registry/secrets/kube-system/a")


def test_import_functions_work_without_their_newer_arguments():
    texts = config_text(1), config_text(2), config_text(3, "example.net/installer:v1.13.9")
    machines = [Machine(f"{index}.yaml", parse_configuration(text)) for index, text in enumerate(texts)]
    by_name = images.images_of(machines)["images"]
    assert [images.image_of(machine, by_name) for machine in machines] == [{}, {}, {"image": "image1"}]
    assert network.network_of(machines, machines[0].configuration.find("cluster"))["gateway"] == "10.1.0.1"
    assert imported.disk_of(machines[0]) == {"serial": "S1"}
    assert imported.stack_of(machines, placeholder_bundle())["images"] == by_name
    with pytest.raises(FindingsError, match="has the same name"):
        imported.stack_of([machines[0], replace(machines[0], source="copy.yaml")], placeholder_bundle())


def test_renderer_is_run_by_its_name(tmp_path):
    (tmp_path / "cp-1.yaml").write_text(config_text(1))
    (tmp_path / "tool.yaml").write_text("nodes: [{host: cp-1, ip: 10.1.0.99}]\n")
    copy = "import shutil, sys; shutil.copy('cp-1.yaml', sys.argv[1])"
    texts = rendered.run_renderer(sys.executable, ["-c", copy], tmp_path, "install it")
    (machine,) = rendered.machines_from_config(texts, rendered.read_yaml_map(tmp_path / "tool.yaml"), "host", "ip", ())
    assert (machine.name, str(machine.address)) == ("cp-1", "10.1.0.99")


def test_fake_providers_keep_their_released_names():
    assert "proxmoxve:index/getVmsLegacy:getVmsLegacy" in functions(session=None)
    with pytest.warns(DeprecationWarning, match="is deprecated; use"):
        assert (Resource.stores_failed_plan, Vm.stores_failed_plan) == (False, True)
    with pytest.warns(DeprecationWarning, match="may_follow_shutdown is deprecated"):
        assert vm_changes.may_follow_shutdown({}, {}, [])
