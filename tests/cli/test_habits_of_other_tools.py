"""`check` leads from the files and names of other Talos tools to ours."""

import pytest
import yaml

from tests.checkout import ROOT
from tests.projects import write_files
from tests.topology.stacks import CLUSTER_KEY

SCHEMATIC = "customization: {systemExtensions: {officialExtensions: [siderolabs/qemu-guest-agent]}}\n"


@pytest.fixture
def cluster():
    """The example homelab, with the last contract that has v1alpha1 fields, which most other tools write."""
    cluster = yaml.safe_load((ROOT / "Pulumi.homelab.yaml").read_text())["config"][CLUSTER_KEY]
    cluster["versions"]["contract"] = "v1.13"
    del cluster["nodes"][2], cluster["images"]["gpu"], cluster["manifests"]
    return cluster


@pytest.fixture
def check(cluster, run, tmp_path_factory):
    def output_with(patches):
        files = {
            "Pulumi.yaml": "name: talos-stacks\nruntime: python\n",
            "Pulumi.home.yaml": yaml.safe_dump({"config": {CLUSTER_KEY: cluster}}),
            "talos-stacks.json": "{}",
            **{f"patches/{name}": text for name, text in patches.items()},
        }
        project = write_files(tmp_path_factory.mktemp("project"), {name: text.encode() for name, text in files.items()})
        _, out, err = run("check", "--project", str(project), "--stack", "home")
        return out + err

    return output_with


@pytest.mark.parametrize(
    ("theirs", "ours"),
    [
        *((name, "node.data.rack") for name in ("host.rack", "host['rack']", "host.data.rack", "node.rack", "rack")),
        ("host.name", "node.name"),
        ("cluster.site", "cluster.data.site"),
    ],
)
def test_undefined_variable_names_the_one_with_the_value(theirs, ours, cluster, check):
    cluster["data"] = {"site": "a"}
    for node in cluster["nodes"]:
        node["data"] = {"rack": "b"}
    assert f"use {ours}\n" in check(
        {"all/70-a.yaml.j2": "machine: {nodeLabels: {a: {{ NAME }} }}".replace("NAME", theirs)}
    )


@pytest.mark.parametrize("file", ["schematic.yaml", "all/schematic.yaml", "all/70-image.yaml"])
def test_schematic_among_the_patches_is_sent_to_images(file, check):
    assert "belongs under images in the stack file" in check({file: SCHEMATIC})


def test_schematic_elsewhere_in_the_stack_file_is_sent_to_images(cluster, check):
    for section in (cluster, cluster["platform"], cluster["nodes"][0]):
        section["schematic"] = yaml.safe_load(SCHEMATIC)
    assert check({}).count("belongs under images in the stack file") == 3


@pytest.mark.parametrize(("theirs", "ours"), [("ip", "address"), ("machine_type", "role"), ("cpus", "cores")])
def test_node_key_of_another_tool_is_one_finding_with_our_name(theirs, ours, cluster, check):
    worker = cluster["nodes"][1]
    worker[theirs] = worker.pop(ours)
    output = check({})
    assert "1 finding\n" in output and f"{theirs}: unknown key; use {ours}\n" in output


def test_number_as_the_cpu_type_names_cores(cluster, check):
    cluster["nodes"][1]["cpu"] = 4
    assert "set the number of CPUs with a node's key cores" in check({})


@pytest.mark.parametrize("has_serving_certificates", [True, False])
def test_patch_with_the_name_of_a_built_in_one_works_after_the_advised_rename(has_serving_certificates, cluster, check):
    if not has_serving_certificates:
        del cluster["kubelet"]
    patch = "machine: {kubelet: {extraArgs: {max-pods: '200'}}}\n"
    assert "rename the file to 70-kubelet.yaml" in check({"all/40-kubelet.yaml": patch})
    assert "home: no findings" in check({"all/70-kubelet.yaml": patch})


@pytest.mark.parametrize("copies", [[], ["controlplane/30-cluster-network.yaml.j2"]])
def test_overridden_cni_patch_says_what_will_be_installed(copies, check):
    patches = {name: (ROOT / "patches" / name).read_text() for name in copies}
    patches["controlplane/10-cni.yaml"] = "cluster: {network: {cni: {name: none}}, proxy: {disabled: true}}\n"
    output = check(patches)
    assert "so Flannel will be installed; remove it, and set network.cni" in output
    assert "so kube-proxy will be installed; remove it, and set network.kubeProxy" in output
