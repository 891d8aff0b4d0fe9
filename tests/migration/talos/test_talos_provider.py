"""The nodes of a state come from either resource of the Talos provider, with the image that they really run."""

import json
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.machinery.values import get
from tests.migration.talos.clusters import LINK, STATIC, ExampleCluster, OlderCluster, configurations
from tests.versions import NEXT_TALOS_PATCH, TALOS

pytestmark = pytest.mark.slow

Capture = pytest.CaptureFixture[str]
SCHEMATIC = "44" * 32
CONFIG = configurations(ExampleCluster(own=(LINK,)))["cp-1"]
NODE = {"node": "10.1.0.11", "machine_configuration": CONFIG}
IMAGE = f"https://factory.talos.dev/image/{SCHEMATIC}/{NEXT_TALOS_PATCH}/nocloud-amd64"


def run(folder: Path, **resources: dict[str, Any]) -> int:
    listed = [
        {"mode": "managed", "type": kind, "name": "this", "instances": [{"index_key": "cp-1", "attributes": values}]}
        for kind, values in resources.items()
    ]
    (folder / "state.json").write_text(json.dumps({"resources": listed}))
    return main(["import", "tofu", str(folder / "state.json"), "--stack=a", "--output=json"])


@pytest.mark.parametrize(
    ("resources", "talos"),
    [
        (
            {"talos_machine": NODE | {"image": f"factory.talos.dev/nocloud-installer/{SCHEMATIC}:{NEXT_TALOS_PATCH}"}},
            NEXT_TALOS_PATCH,
        ),
        ({"talos_machine_configuration_apply": NODE, "download": {"url": f"{IMAGE}.raw.gz"}}, NEXT_TALOS_PATCH),
        ({"talos_machine_configuration_apply": NODE, "talos_machine": NODE, "iso": {"url": f"{IMAGE}.iso"}}, TALOS),
    ],
    ids=["machine-image", "disk-image", "unknown"],
)
def test_default_installer_gives_way_to_the_running_image_or_is_questioned(
    resources: dict[str, Any], talos: str, tmp_path: Path, capsys: Capture
) -> None:
    assert run(tmp_path, **resources) == 0
    result = json.loads(capsys.readouterr().out)
    cluster = yaml.safe_load(result["files"]["Pulumi.a.yaml"])["config"]["talos-stacks:cluster"]
    assert cluster["versions"]["talos"] == talos and [node["name"] for node in cluster["nodes"]] == ["cp-1"]
    is_known = get(cluster, "images", "default", "schematicId") == SCHEMATIC
    assert is_known == (talos == NEXT_TALOS_PATCH) == ("talosctl version" not in str(result["warnings"]))


def test_installer_that_talos_1_13_generates_gives_way_too(tmp_path: Path, capsys: Capture) -> None:
    config = configurations(OlderCluster(own=(STATIC,), image="ghcr.io/siderolabs/installer:v1.13.0"))["cp-1"]
    download = {"url": f"https://factory.talos.dev/image/{SCHEMATIC}/v1.13.7/nocloud-amd64.raw.gz"}
    assert (
        run(tmp_path, talos_machine_configuration_apply=NODE | {"machine_configuration": config}, download=download)
        == 0
    )
    stack = json.loads(capsys.readouterr().out)["files"]["Pulumi.a.yaml"]
    assert "talos: v1.13.7" in stack and SCHEMATIC in stack


@pytest.mark.parametrize("resources", [{"talos_machine": {"node": "10.1.0.11"}}, {"talos_machine_secrets": {}}])
def test_state_without_configs_names_the_next_step(resources: dict[str, Any], tmp_path: Path, capsys: Capture) -> None:
    assert run(tmp_path, **resources) == 1
    assert "`talos-stacks import cluster ADDRESS" in capsys.readouterr().err
