"""The patches of an imported stack are shared, split by topic, and keep the project's file names and comments."""

import json
from pathlib import Path

import pytest

from talos_stacks.cli.main import main
from talos_stacks.migration.talos import SourcePatch
from tests.documents import document
from tests.machineconfig.stacks import write
from tests.migration.talos.clusters import LINK, NAME, ExampleCluster, configurations
from tests.migration.talos.imported import Imported, import_example
from tests.migration.talos.projects import write_project

pytestmark = pytest.mark.slow

TUNING = """\
# For the {{ database }}.
machine:
  sysctls:
    vm.swappiness: "10" # no swap yet
    # password: hush
    # MONITOR ups 1 me hush secondary
    fs.file-max: "99999"
"""
MODULE = "machine:\n  kernel:\n    modules:\n      # why {0}\n      - name: {0}\n"


def patches_of(imported: Imported) -> dict[str, str]:
    """Return the patches by a short name, such as ``all/71-kernel``."""
    files = (file for file in imported.result.files.items() if file[0].startswith("patches/"))
    prefix = f"-{imported.cluster['name']}"
    return {file[len("patches/") : -len(".yaml.j2")].replace(prefix, "", 1): text for file, text in files}


def test_second_node_gets_the_settings_of_a_single_node(tmp_path: Path) -> None:
    volume = "{apiVersion: v1alpha1, kind: UserVolumeConfig, name: a, provisioning: "
    volume += "{minSize: 1GB, diskSelector: {match: 'disk.serial == \"S5\"'}}}"
    example = ExampleCluster(
        own=(LINK, NAME, document("KubeNodeConfig") + "annotations: {{example.net/at: {address}}}"),
        all=(TUNING, volume, document("KubeletConfig", config={"maxPods": 200})),
        controlplane=(
            document("EtcdMemberConfig", extraArgs={"election-timeout": "2000"}),
            document("KubeNodeConfig", taints={"node-role.kubernetes.io/control-plane": {"$patch": "delete"}}),
        ),
    )
    imported = import_example({"cp-1": configurations(example)["cp-1"]}, tmp_path)
    expected = {"all/71-kernel", "all/71-kubelet", "controlplane/71-etcd", "node/cp-1/71-disks", "node/cp-1/71-labels"}
    assert expected <= patches_of(imported).keys()
    nodes = [
        {"name": role, "role": role, "address": f"10.1.0.{number}", "installDisk": {"serial": "S9"}}
        for number, role in enumerate(("controlplane", "worker"), start=30)
    ]
    plan = imported.plan(lambda cluster: cluster["nodes"].extend(nodes))
    for role in ("controlplane", "worker"):
        config = imported.config(plan, role)
        assert config.find("machine", "sysctls", "vm.swappiness") == "10" and '"S5"' not in config.text
        assert bool(config.find("cluster", "etcd", "extraArgs")) == (role == "controlplane")


def test_files_keep_their_names_order_and_comments_but_no_secret(tmp_path: Path) -> None:
    texts = {"10-Tuning.yaml": TUNING, "storage.yaml": MODULE.format("nbd"), "gpu.yaml": MODULE.format("uinput")}
    texts["dns.yaml"] = "# the router\n" + document("ResolverConfig", nameservers=[{"address": "10.1.0.1"}])
    sources = tuple(SourcePatch(name, text) for name, text in texts.items())
    imported = import_example(ExampleCluster(all=tuple(texts.values())), tmp_path, patches=sources)
    patches = patches_of(imported)
    assert patches["all/71-tuning"].partition("\n  certSANs:")[0].splitlines()[1:] == [
        "machine:",
        "  # For the {{ '{' }}{ database }}.",
        "  sysctls:",
        '    vm.swappiness: "10" # no swap yet',
        '    fs.file-max: "99999"',
    ]
    assert "hush" not in str(patches)
    assert MODULE.format("nbd") in patches["all/71-storage"] and MODULE.format("uinput") in patches["all/72-gpu"]
    assert "# the router\n      nameservers:" in imported.result.files["Pulumi.prod.yaml"]


def test_list_in_an_order_that_files_cannot_have_stays_together(tmp_path: Path) -> None:
    outer = SourcePatch("outer.yaml", "machine: {kernel: {modules: [{name: nbd}, {name: rbd}]}}")
    example = ExampleCluster(all=tuple(map(MODULE.format, ("nbd", "uinput", "rbd"))))
    imported = import_example(example, tmp_path, patches=(outer, SourcePatch("inner.yaml", MODULE.format("uinput"))))
    assert "# why uinput\n      - name: uinput" in patches_of(imported)["all/71-outer"]


def test_encrypted_file_lends_only_its_name(tmp_path: Path) -> None:
    source = SourcePatch("tuning.sops.yaml", TUNING, is_encrypted=True)
    assert (
        "#"
        not in patches_of(import_example(ExampleCluster(all=(TUNING,)), tmp_path, patches=(source,)))["all/71-tuning"]
    )


def test_talosctl_import_finds_the_patches_next_to_the_configs(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    config = configurations(ExampleCluster(all=(TUNING,)))["cp-1"]
    write(tmp_path, {"out/cp-1.yaml": config, "patches/tuning.yaml": TUNING, "patches/unused.yaml": MODULE.format("a")})
    assert main(["import", "talosctl", str(tmp_path / "out"), "--stack=a", "--output=json"]) == 0
    files = json.loads(capsys.readouterr().out)["files"]
    assert [file.rpartition("-")[2] for file, text in files.items() if "# no swap yet" in text] == ["tuning.yaml.j2"]
    assert not [file for file in files if "unused" in file]


def test_template_of_a_whole_config_lends_its_name_and_comments(tmp_path, capsys):
    config = configurations(ExampleCluster(all=(TUNING,)))["cp-1"]
    template = TUNING.replace("machine:\n", "machine:\n{% if true %}\n  token: op://vault/token\n{% endif %}\n", 1)
    assert "op://" in template
    by_address = "{apiVersion: v1alpha1, kind: LinkConfig, name: eth0, addresses: [{address: 10.1.0.11/24}]}"
    files = {"main.yaml.j2": template, "10.1.0.11.yaml": by_address, "copy.yaml": config}
    write(tmp_path, {"out/cp-1.yaml": config, **{f"own/{name}": text for name, text in files.items()}})
    arguments = [str(tmp_path / "out"), "--patches", str(tmp_path / "own"), "--stack=a", "--output=json"]
    assert main(["import", "talosctl", *arguments]) == 0
    result = json.loads(capsys.readouterr().out)
    topics = {file.rpartition("-")[2]: text for file, text in result["files"].items()}
    assert "# no swap yet" in topics["main.yaml.j2"] and not [topic for topic in topics if topic[0].isdigit()]
    (unread,) = (warning for warning in map(str, result["warnings"]) if "lends no name" in warning)
    assert "copy.yaml" in unread


@pytest.mark.parametrize(
    ("tool", "project"),
    [
        ("topf", {"files": {"control-plane/swap.yaml": TUNING}}),
        (
            "talhelper",
            {
                "cluster": {"controlPlane": {"patches": ["@./swap.yaml"]}},
                "files": {"swap.yaml": TUNING.split("\n", 1)[1]},
            },
        ),
    ],
    ids=["topf", "talhelper"],
)
@pytest.mark.needs("talhelper")
def test_patch_of_a_role_stays_with_that_role(
    tool: str,
    project: dict[str, object],
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    assert main([*write_project(tool, project, tmp_path, monkeypatch).arguments, "--stack=a", "--output=json"]) == 0
    assert "# no swap yet" in json.loads(capsys.readouterr().out)["files"]["patches/controlplane/71-prod-swap.yaml.j2"]


def test_report_says_where_the_settings_of_a_renamed_file_are(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    texts = {"patches/tuning.yaml": TUNING, "patches/all.yaml": MODULE.format("nbd")}
    write(tmp_path, {"out/cp-1.yaml": configurations(ExampleCluster(all=tuple(texts.values())))["cp-1"], **texts})
    arguments = ["import", "talosctl", str(tmp_path / "out"), "--stack=a"]
    assert main([*arguments, "--output=json"]) == 0
    result = json.loads(capsys.readouterr().out)
    (moved,) = result["movedPatches"]
    assert moved == {"name": "all.yaml", "files": [file for file, text in result["files"].items() if "nbd" in text]}
    assert main(arguments) == 0
    assert f"under another name: 1\n  all.yaml: {moved['files'][0]}\n" in capsys.readouterr().out
