"""No value from an encrypted file is written or printed in plaintext. The files are encrypted by the real sops."""

import json
import re
from pathlib import Path
from typing import Any

import pytest

from talos_stacks.cli.main import main
from talos_stacks.machinery import parse_configuration
from talos_stacks.migration.talos import Machine, import_cluster
from tests.leak_search import with_decodings
from tests.migration.talos.clusters import NAME, STATIC, OlderCluster, bundle, configurations
from tests.migration.talos.projects import PROJECTS, Project, write_project

pytestmark = pytest.mark.needs("talhelper")

Capture = pytest.CaptureFixture[str]
ENCRYPTED = {"talenv.sops.yaml": "."}


@pytest.fixture
def talhelper(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    return lambda project: write_project("talhelper", project, tmp_path, monkeypatch)


def run_import(project: Project, capsys: Capture, *options: str) -> tuple[int, str]:
    """Return the exit code and all output, which is also checked for encoded secrets."""
    code = main([*project.arguments, "--name=imported", *options])
    output = "".join(capsys.readouterr())
    assert b"hush" not in with_decodings(output.replace("hush", "").encode())
    return code, output


@pytest.mark.parametrize("tool", PROJECTS)
def test_encrypted_values_become_secrets_wherever_they_appear(
    tool: str, tmp_path: Path, capsys: Capture, monkeypatch: pytest.MonkeyPatch
) -> None:
    project = write_project(tool, PROJECTS[tool]["encrypted_values_everywhere"], tmp_path, monkeypatch)
    assert "hush" in "".join(project.render().values())
    code, output = run_import(project, capsys, "--output=json")
    assert code == 0 and not re.search("hush|481516|192.0.2.77", output, re.IGNORECASE), output
    assert bundle().cluster_id not in output


def test_encrypted_value_in_stack_file_needs_consent(talhelper: Any, capsys: Capture, tmp_path: Path) -> None:
    project = talhelper(
        {
            "cluster": {"endpoint": "https://kube.${domain}:6443", "talosVersion": "${talos}"},
            "files": {"talenv.sops.yaml": "domain: hush.example.net\ntalos: v1.13.9"},
            "encrypted": ENCRYPTED,
        }
    )
    code, output = run_import(project, capsys, f"--out={tmp_path / 'out'}")
    assert code == 1 and "hush" not in output and not (tmp_path / "out").exists()
    assert "\n  domain, in endpoint\n" in output and "pass --plaintext NAME" in output
    code, output = run_import(project, capsys, "--output=json", "--plaintext=dom*")
    assert code == 0 and "kube.hush.example.net" in json.loads(output)["files"]["Pulumi.imported.yaml"]


def test_encrypted_value_in_a_kubernetes_image_needs_consent(talhelper: Any, capsys: Capture) -> None:
    patch = "machine: { kubelet: { image: '${registry}/kubelet:v1.36.2' } }"
    files = {"talenv.sops.yaml": "registry: hush.example.net"}
    project = talhelper({"cluster": {"patches": [patch]}, "files": files, "encrypted": ENCRYPTED})
    code, output = run_import(project, capsys)
    assert code == 1 and "hush" not in output and "pass --plaintext registry" in output, output
    code, output = run_import(project, capsys, "--plaintext=registry")
    assert code == 0, output


@pytest.mark.parametrize(
    ("cluster", "reason"),
    [
        ({"domain": "${word}_!"}, 'field: "domain"'),
        ({"allowSchedulingOnControlPlanes": "${word}"}, "cannot unmarshal !!str"),
        ({"patches": ["machine: { unknown: '${word} {{ .MachineConfig.MachineToken }}' }"]}, "unknown"),
    ],
)
def test_talhelpers_reasons_contain_no_secret(
    cluster: dict[str, Any], reason: str, talhelper: Any, capsys: Capture
) -> None:
    files = {"talenv.sops.yaml": "word: hush-hush-and-more"}
    project = talhelper({"cluster": cluster, "files": files, "encrypted": ENCRYPTED | {"talsecret.yaml": "."}})
    code, output = run_import(project, capsys)
    assert code == 1 and reason in output and "(secret)" in output, output
    assert "hush" not in output and bundle().trustd_token not in output


def test_file_that_cannot_be_decrypted_stops_the_import(talhelper: Any, capsys: Capture, tmp_path: Path) -> None:
    project = talhelper({"files": {"talenv.sops.yaml": "word: hush"}, "encrypted": ENCRYPTED})
    (tmp_path / "programs" / "age.key").write_text("")
    code, output = run_import(project, capsys)
    assert code == 1 and "talenv.sops.yaml: sops exited with code" in output and "data key" in output


def test_short_value_inside_a_string_and_a_lookalike_of_a_version_become_secrets(
    talhelper: Any, capsys: Capture
) -> None:
    patch = "machine: {nodeLabels: {rack: 'row-${row}', pin: '${pin}', tool: '${tool}'}}"
    files = {"talenv.sops.yaml": "row: q7\npin: 1.47.11", "talenv.yaml": "tool: 1.16.2"}
    project = talhelper({"cluster": {"patches": [patch]}, "files": files, "encrypted": ENCRYPTED})
    code, output = run_import(project, capsys, "--output=json")
    assert code == 0 and "row-q7" not in output and "1.47.11" not in output and "1.16.2" in output, output


def test_value_that_resembles_patch_syntax_becomes_a_secret(talhelper: Any, capsys: Capture) -> None:
    files = {"labels.yaml": "machine: {nodeLabels: {permissions: '7351'}}"}
    project = talhelper({"cluster": {"patches": ["@labels.yaml"]}, "files": files, "encrypted": {"labels.yaml": "."}})
    code, output = run_import(project, capsys, "--output=json")
    assert code == 0 and "permissions: {{ secret(" in output, output


def test_encrypted_switch_needs_consent(talhelper: Any, capsys: Capture) -> None:
    files = {"own.yaml": "cluster: {proxy: {disabled: true}, coreDNS: {disabled: true}}"}
    project = talhelper({"cluster": {"patches": ["@own.yaml"]}, "files": files, "encrypted": {"own.yaml": "."}})
    code, output = run_import(project, capsys)
    assert code == 1 and "own.yaml:cluster.proxy.disabled, in network.kubeProxy" in output and "coreDNS" not in output
    code, output = run_import(project, capsys, "--output=json", "--plaintext=*.proxy.disabled")
    assert code == 0 and "kubeProxy: false" in output


def test_values_that_the_stack_file_would_show_in_another_form_are_reported(tmp_path: Path) -> None:
    secrets = {
        "cluster": "Hush.example.net",
        "host": "CP-1.example.net",
        "installer": "registry.example.net/hush:v1.13.9",
        "pods": "10.42.7.0/16",
        "f:cluster.network.cni.name": "custom",
        "f:cluster.discovery.enabled": "false",
        "f:machine.features.hostDNS.enabled": "false",
        "link": "10.1.0.11/24",
    }
    patch = """
    cluster:
      clusterName: Hush.example.net
      discovery: {enabled: false}
      network: {podSubnets: [10.42.7.0/16], cni: {name: custom, urls: ["https://example.net/a"]}}
    """
    example = OlderCluster((STATIC, NAME.replace("{name}", secrets["host"])), [patch], image=secrets["installer"])
    machine = Machine("cp.yaml", parse_configuration(configurations(example)["cp-1"]))
    result = import_cluster([machine], "prod", tmp_path / "patches", secrets)
    assert result.exposed == {
        "cluster": "name",
        "host": "nodes[0].name",
        "installer": "images.default",
        "pods": "network.podSubnets",
        "f:cluster.network.cni.name": "network.cni",
        "f:cluster.discovery.enabled": "network.discovery",
    }
    assert [one for one in result.warnings if str(one).startswith("nodes[0].address: is in plaintext")]
