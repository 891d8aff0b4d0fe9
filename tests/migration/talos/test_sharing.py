"""What nodes have in common stays in one file, also for a node that is added later, and comments keep their subject."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.findings import FindingsError
from talos_stacks.machineconfig import Plan, make_plan
from talos_stacks.machineconfig.link_settings import link_settings
from talos_stacks.machineconfig.schematic import Schematic
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine, SourcePatch, images_in, import_cluster
from talos_stacks.simulator.image_factory.images import canonicalize, schematic_id
from talos_stacks.topology import Image
from tests.documents import document
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import NAME, STATIC, ExampleCluster, OlderCluster, configurations
from tests.migration.talos.imported import Imported, import_example
from tests.migration.talos.projects import PROJECTS, write_project
from tests.versions import KUBERNETES, NEXT_KUBERNETES_PATCH, TALOS

pytestmark = pytest.mark.slow

SELECTED = STATIC.replace("interface: eth0", "deviceSelector: {{busPath: 'bus-{name}-x'}}")
NEW = {"name": "new", "role": "worker", "address": "10.1.0.30", "installDisk": {"serial": "S9"}}


def texts_of(imported: Imported) -> list[str]:
    return [text for file, text in imported.result.files.items() if file.startswith("patches/")]


def peer_warnings(plan: Plan) -> list[str]:
    return [str(finding) for finding in plan.warned if finding.check == "unlike-peers"]


@pytest.mark.parametrize("name", ["templates_for_every_node", "only_documents_of_talos_114"])
def test_project_keeps_its_shared_templates(
    name: str, tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    project = write_project("topf", PROJECTS["topf"][name], tmp_path, monkeypatch)
    assert main([*project.arguments, "--stack=prod", "--output=json"]) == 0
    files = json.loads(capsys.readouterr().out)["files"]
    write(tmp_path, {**files, "talos-stacks.json": "{}"})
    cluster = yaml.safe_load(files.pop("Pulumi.prod.yaml"))["config"]["talos-stacks:cluster"]
    assert len(set(files.values())) == len(files) <= len([*project.folder.glob("*/**/*.yaml*")])
    assert [file.split("/")[2] for file in files if "/node/" in file] == ["worker-3"]
    assert not [file for file, text in files.items() if "without" in file and "validSubnets" in text]

    def plan_with(**keys: Any) -> Plan:
        return make_plan(cluster | {"nodes": [*cluster["nodes"], NEW | keys]}, patches=tmp_path / "patches")

    (warning,) = peer_warnings(plan_with())
    assert "give it customLinks: true, interface: bond0 and its own data.mac, like worker-1" in warning
    plan = plan_with(customLinks=True, interface="bond0", data={"mac": "02:00:00:00:30:0a"})
    rendered = "".join(patch.text for patch in plan.patches["new"])
    assert not peer_warnings(plan) and "10.30.0.30/24" in rendered and "02:00:00:00:30:0a" in rendered
    assert "uinput" not in rendered and "worker-" not in rendered


def test_node_that_differs_on_purpose_gets_no_warning(tmp_path: Path) -> None:
    built_in = configurations(OlderCluster(own=(NAME, STATIC.replace("eth0,", "eth0, dhcp: false,"))))
    texts = configurations(OlderCluster(own=(NAME, SELECTED))) | {"worker-1": built_in["worker-1"]}
    imported = import_example(texts, tmp_path)
    assert imported.cluster["nodes"][2]["customLinks"] is False and not peer_warnings(imported.plan())
    node = NEW | {"role": "controlplane", "customLinks": True}
    plan = imported.plan(lambda cluster: cluster["nodes"].append(node))
    assert [link.selector for link in link_settings(imported.config(plan, "new"))] == [{"busPath": "bus-new-x"}]


def test_value_of_each_node_goes_into_its_data_and_is_missed_on_a_new_one(tmp_path: Path) -> None:
    racks = {"cp-1": "left", "cp-2": "right", "worker-1": "attic"}
    texts = {
        name: configurations(ExampleCluster(all=(document("KubeNodeConfig", labels={"example.net/rack": rack}),)))[name]
        for name, rack in racks.items()
    }
    imported = import_example(texts, tmp_path)
    assert {node["name"]: node["data"]["rack"] for node in imported.cluster["nodes"]} == racks
    node = NEW | {"role": "controlplane", "interface": "eth0"}
    (warning,) = peer_warnings(imported.plan(lambda cluster: cluster["nodes"].append(node)))
    assert "give it its own data.rack" in warning


def test_patch_of_some_nodes_is_written_once(tmp_path: Path) -> None:
    module = document("KernelModuleConfig", name="nbd")
    texts = configurations(ExampleCluster(all=(module,))) | {"cp-2": configurations(ExampleCluster())["cp-2"]}
    (text,) = [text for text in texts_of(import_example(texts, tmp_path)) if "nbd" in text]
    assert 'node.name in ["cp-1", "worker-1"]' in text


def test_comment_about_one_node_stays_with_it(tmp_path: Path) -> None:
    patch = "# {0} is here.\n" + document("KubeNodeConfig") + "annotations: {{team: blue}}\nlabels: {{room: {1}}}\n"
    own = {name: patch.format(name, room) for name, room in (("cp-1", "attic"), ("cp-2", "cellar"))}
    texts = {name: configurations(ExampleCluster(all=(text,)))[name] for name, text in own.items()}
    sources = tuple(SourcePatch(f"{name}.yaml", text) for name, text in own.items())
    files = import_example(texts, tmp_path, patches=sources).result.files
    for name in own:
        assert [file.split("/")[1:3] for file, text in files.items() if f"# {name} is" in text] == [["node", name]]


def test_comments_keep_their_subject_when_files_are_merged(tmp_path: Path) -> None:
    first = "# Cilium.\ncluster:\n  network:\n    cni: {name: none}\n  etcd:\n    extraArgs: {snapshot-count: '9'}\n"
    second = (
        "# For metrics.\ncluster:\n  scheduler:\n    extraArgs:\n      v: '2'\n      # profiling: 'true'\n"
        "  coreDNS:\n    disabled: true\n  # proxy:\n  #   mode: ipvs\n"
    )
    sources = (SourcePatch("cluster.yaml", first, "all"), SourcePatch("cluster.yaml", second, "role"))
    imported = import_example(OlderCluster(controlplane=(first, second)), tmp_path, patches=sources)
    (text,) = [text for text in texts_of(imported) if "scheduler" in text]
    assert "Cilium" not in text and "# Cilium.\n      cni: none" in imported.result.files["Pulumi.prod.yaml"]
    assert "  # For metrics.\n  scheduler:\n    extraArgs:\n      v: \"2\"\n      # profiling: 'true'\n" in text
    assert "    disabled: true\n  # proxy:\n  #   mode: ipvs\n" in text


def test_comments_of_a_schematic_follow_it_into_the_image(tmp_path: Path) -> None:
    text = "customization:\n  # Old boards.\n  extraKernelArgs:\n    - quiet # less output\n    - net.ifnames=0\n"
    example = ExampleCluster(image=f"factory.talos.dev/metal-installer/{schematic_id(canonicalize(text))}:{TALOS}")
    images = tuple(images_in(yaml.safe_load(text)))
    imported = import_example(example, tmp_path, images=images, patches=(SourcePatch("", text, "all"),))
    expected = "# Old boards.\n        extraKernelArgs:\n          - quiet # less output\n"
    assert expected in imported.result.files["Pulumi.prod.yaml"]


def test_kubernetes_prerelease_is_rejected(tmp_path: Path) -> None:
    texts = {
        name: text.replace(KUBERNETES, f"{KUBERNETES}-rc.1") for name, text in configurations(ExampleCluster()).items()
    }
    with pytest.raises(FindingsError, match=rf"prerelease {KUBERNETES}-rc\.1.*upgrade-k8s --to {KUBERNETES}`"):
        import_example(texts, tmp_path)


def test_prerelease_of_one_component_ends_with_the_next_upgrade(tmp_path: Path) -> None:
    image = "registry.k8s.io/kube-scheduler"
    example = ExampleCluster(controlplane=(document("KubeSchedulerConfig", image=f"{image}:{KUBERNETES}-rc.0"),))
    imported = import_example(example, tmp_path)
    config = imported.config(
        imported.plan(lambda cluster: cluster["versions"].update(kubernetes=NEXT_KUBERNETES_PATCH))
    )
    assert config.find("cluster", "scheduler", "image") == f"{image}:{NEXT_KUBERNETES_PATCH}"


def test_only_a_node_that_is_added_later_is_compared_with_its_peers(tmp_path):
    label = document("KubeNodeConfig", labels={"example.net/gpu": "big"})
    texts = configurations(ExampleCluster(controlplane=(label,)))
    plain = configurations(ExampleCluster())["cp-2"].replace("cp-2", "cp-3").replace("10.1.0.12", "10.1.0.13")
    machines = [Machine(name, parse_configuration(text)) for name, text in (texts | {"cp-3": plain}).items()]
    result = import_cluster(machines, "prod", tmp_path / "patches")
    write(tmp_path, {**result.files, "talos-stacks.json": "{}"})
    imported = Imported(result, tmp_path / "patches")
    assert not peer_warnings(imported.plan()) and not result.waived
    (warning,) = peer_warnings(imported.plan(lambda cluster: cluster.pop("waivers")))
    assert "cp-3 lacks imported patches" in warning


def test_architecture_is_written_for_the_cluster_or_for_an_image(tmp_path):
    assert import_example(ExampleCluster(), tmp_path, architecture="arm64").cluster["architecture"] == "arm64"
    board = {"overlay": {"image": "siderolabs/sbc-raspberrypi", "name": "rpi_generic"}}
    installer = f"factory.talos.dev/metal-installer/{Schematic.of(Image.model_validate(board)).id}:{TALOS}"
    texts = configurations(ExampleCluster()) | {"worker-1": configurations(ExampleCluster(image=installer))["worker-1"]}
    topology = import_example(texts, tmp_path / "mixed", images=(board,)).plan().topology
    assert [topology.architecture_of(node) for node in topology.nodes] == ["amd64", "amd64", "arm64"]


def test_default_image_is_not_that_of_a_single_board_among_equally_common_ones(tmp_path):
    board = {"overlay": {"image": "siderolabs/sbc-raspberrypi", "name": "rpi_generic"}}
    images = {"cp-1": board, "cp-2": {"extensions": ["siderolabs/zfs"]}, "worker-1": {}}
    texts = {}
    for name, image in images.items():
        installer = f"factory.talos.dev/metal-installer/{Schematic.of(Image.model_validate(image)).id}:{TALOS}"
        texts[name] = configurations(ExampleCluster(image=installer))[name]
    cluster = import_example(texts, tmp_path, images=tuple(images.values())).cluster
    assert cluster["images"]["default"] == images["cp-2"]


def test_encrypted_value_in_two_places_becomes_one_secret(tmp_path):
    name = "api.example.net"
    patches = (f"machine: {{certSANs: [{name}]}}", document("KubeAPIServerConfig", certExtraSANs=[name]))
    imported = import_example(ExampleCluster(controlplane=patches), tmp_path, {f"hosts.{name}": name})
    assert list(imported.result.secrets.values()) == [name]


@pytest.mark.needs("talhelper")
def test_talconfig_lends_its_architecture_and_the_comments_above_inline_patches(tmp_path, capsys, monkeypatch):
    arm = {"machineSpec": {"arch": "arm64"}}
    cluster = {"patches": ["machine: {sysctls: {vm.swappiness: '7'}}"], "controlPlane": arm, "worker": arm}
    project = write_project("talhelper", {"cluster": cluster}, tmp_path, monkeypatch)
    file = project.folder / "talconfig.yaml"
    file.write_text(file.read_text().replace("\npatches:\n", "\npatches:\n# for the databases\n"))
    assert main([*project.arguments, "--stack=prod", "--output=json"]) == 0
    files = json.loads(capsys.readouterr().out)["files"]
    assert "architecture: arm64" in files["Pulumi.prod.yaml"]
    (text,) = (text for text in files.values() if "swappiness" in text)
    assert "# for the databases" in text
