"""The warning for a config change that a running node ignores names the node, the file and the line."""

import asyncio
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest
from talos_stacks.components.changes.config_impact import ConfigImpactReporter

from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import placeholder_bundle
from talos_stacks.machineconfig.provenance import lookup
from talos_stacks.machineconfig.provenance.lookup import SourceLookup
from talos_stacks.machinery import ConfigError, generate_configuration
from tests.components.changes.support import ROOT, change_of, lab_plan
from tests.docs.outputs import assert_documented
from tests.documents import document
from tests.machineconfig.homelab import DISK, three_nodes

pytestmark = pytest.mark.slow

NODES = ("lab-controlplane-01", "lab-controlplane-02", "lab-worker-01", "lab-worker-02")
WIPE = """\
apiVersion: v1alpha1
kind: UnattendedInstallConfig
provisioning:
  wipe: true
  diskSelector: { match: {{ facts.install_expression | flow }} }
"""
WIPE_PATH = "UnattendedInstallConfig:provisioning.wipe"


def render(plan: Plan, bundle=None) -> dict[str, str]:
    bundle = bundle or placeholder_bundle()
    return {
        name: generate_configuration(generate_args(plan.topology, plan.topology.node(name), plan.patches[name], bundle))
        for name in NODES
    }


@pytest.fixture
def report(monkeypatch):
    """A function that returns the start of each warning for a change from the old configs to a plan."""
    warnings = []
    monkeypatch.setattr("pulumi.log.warn", warnings.append)
    monkeypatch.setattr("pulumi.ResourceHook", lambda name, callback, options: callback)

    def report(old: dict[str, str], plan: Plan) -> list[str]:
        reporter, new = ConfigImpactReporter(plan.topology, SourceLookup(plan, "lab")), render(plan)
        for name in NODES:
            old_inputs, new_inputs = ({"machineConfigurationInput": configs[name]} for configs in (old, new))
            asyncio.run(reporter.hook(SimpleNamespace(name=name, old_inputs=old_inputs, new_inputs=new_inputs)))
        reporter._log_summary()
        return [warning.partition(" has changed: ")[0] for warning in warnings]

    return report


def test_warning_names_the_patch_file_and_line(report, patches):
    old = render(lab_plan(patches=patches))
    (patches / "worker/70-own.yaml.j2").write_text(WIPE)
    assert report(old, lab_plan(patches=patches)) == [
        f"patches/worker/70-own.yaml.j2:4 (lab-worker-01): {WIPE_PATH}",
        f"patches/worker/70-own.yaml.j2:4 (lab-worker-02): {WIPE_PATH}",
    ]


def test_warning_covers_stack_file_keys_and_removed_fields(report, patches):
    patch = patches / "controlplane/70-own.yaml"
    patch.write_text(document("VolumeConfig", name="EPHEMERAL", provisioning={"minSize": "3GiB"}))
    old = render(lab_plan(patches=patches))
    patch.unlink()
    assert report(old, lab_plan(lambda cluster: cluster.update(name="other"), patches)) == [
        "Pulumi.lab.yaml, name (lab-controlplane-01 and similar nodes): KubeClusterConfig:clusterName",
        "no file sets it (lab-controlplane-01): VolumeConfig/EPHEMERAL:provisioning",
        "no file sets it (lab-controlplane-02): VolumeConfig/EPHEMERAL:provisioning",
    ]


@pytest.mark.parametrize(
    ("before", "after", "reason"),
    [({}, {"mtu": 9000}, "set its present value"), ({"mtu": 9000}, {}, "set it instead of removing the key")],
)
def test_first_or_removed_mtu_is_not_called_protected(report, patches, before, after, reason):
    def plan(keys):
        links = {"eth1": {"addresses": ["192.0.2.4/24"], **keys}}
        return lab_plan(lambda cluster: cluster["nodes"][-1].update(otherLinks=links), patches)

    (warning,) = report(render(plan(before)), plan(after))
    assert "is not protected by try mode" in warning and reason in warning


def test_warning_about_pods_names_all_its_nodes_once(report, patches):
    old = render(lab_plan(patches=patches))
    (patches / "worker/70-own.yaml").write_text(document("KubeletConfig", config={"maxPods": 20}))
    (warning,) = report(old, lab_plan(patches=patches))
    assert_documented("pod-impact", warning)


def test_rotated_ca_is_left_to_the_rotation_rule(report, patches):
    bundle = placeholder_bundle()
    old = render(lab_plan(patches=patches), replace(bundle, k8s=bundle.k8s_aggregator))
    assert (
        report(old, lab_plan(lambda cluster: cluster.update(secrets={"rotations": {"kubernetes": 1}}), patches)) == []
    )
    assert {line.partition("): ")[2] for line in report(old, lab_plan(patches=patches))} == {
        "KubeAPIServerCAConfig:acceptedCAs[0]"
    }


def test_no_file_is_named_if_tracing_needs_a_real_secret(report, patches, monkeypatch):
    old = render(lab_plan(patches=patches))
    (patches / "worker/70-own.yaml.j2").write_text(WIPE)
    monkeypatch.setattr(lookup, "trace_origins", Mock(side_effect=ConfigError("not a number")))
    assert report(old, lab_plan(patches=patches))[0] == f"machine configuration (lab-worker-01): {WIPE_PATH}"


@pytest.mark.parametrize("is_still_declared", [True, False])
def test_lost_volume_has_one_warning(monkeypatch, is_still_declared):
    monkeypatch.setattr("pulumi.log.warn", warn := Mock())
    monkeypatch.setattr("pulumi.ResourceHook", lambda name, callback, options: callback)
    cluster = three_nodes(worker=DISK, roles=["controlplane"])
    if not is_still_declared:
        del cluster["platform"]["volumes"]
    old, new = (make_plan(stack, patches=ROOT / "patches") for stack in (three_nodes(worker=DISK), cluster))
    change = replace(change_of(deployed=old), plan=new)
    old_inputs = {"machineConfigurationInput": change.state.nodes["gpu"].text}
    new_inputs = {"machineConfigurationInput": change.render_text(new.topology.node("gpu"))}
    reporter = ConfigImpactReporter(new.topology, SourceLookup(new, "lab"))
    asyncio.run(reporter.hook(SimpleNamespace(name="gpu", old_inputs=old_inputs, new_inputs=new_inputs)))
    reporter._log_summary()
    assert len([call for call in warn.call_args_list if "longhorn" in call.args[0]]) == 1
