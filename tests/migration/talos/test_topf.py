"""The fake topf renders what the real one did, and the import reads every file and program that topf reads."""

import json
import re
from pathlib import Path
from typing import Any

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.placeholder import machine_secrets
from talos_stacks.migration.sources.topf import read_project, read_template
from tests.migration.talos.clusters import bundle
from tests.migration.talos.projects import PROJECTS, Project, write_project

pytestmark = pytest.mark.slow

Capture = pytest.CaptureFixture[str]
RECORDED = yaml.safe_load(Path(__file__).with_name("topf_recorded.yaml").read_text())
LINKED = PROJECTS["topf"]["nodes_from_a_program_and_patches_behind_symlinks"]
MOTTO = "machine:\n  env:\n    MOTTO: %s\n"
PROTECTED = {
    "reference in a patch": {"files": {"all/env.yaml": MOTTO % "ref+vault://motto"}},
    "reference in a template": {"files": {"all/env.yaml.tpl": MOTTO % "ref+vault://motto"}},
    "reference in a provided node": {
        "cluster": {"nodesProvider": "./list"},
        "executables": ["list"],
        "files": {
            "list": "#!/bin/sh\necho \"[{host: w, ip: 10.1.0.9, role: worker, data: {a: 'ref+vault://motto'}}]\"",
            "node/w/env.yaml.tpl": MOTTO % "{{ .Node.Data.a }}",
        },
    },
    "encrypted patch of a class": {
        "nodes": {"worker-1": {"classes": ["worker"]}},
        "files": {"class/worker/env.yaml": MOTTO % "hush-motto"},
        "encrypted": {"class/worker/env.yaml": ".", "topf.yaml": "classes"},
    },
    "encrypted schematic": {
        "cluster": {"schematicId": "@image.yaml"},
        "files": {"image.yaml": "customization: {extraKernelArgs: [motto=hush-motto]}"},
        "encrypted": {"image.yaml": "."},
    },
    "variable with a computed name": {
        "cluster": {"data": {"variable": "SAYING"}},
        "files": {"all/env.yaml.tpl": MOTTO % "{{ env .Data.variable }}"},
        "environment": {"SAYING": "hush-motto"},
    },
}


@pytest.fixture
def topf(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Any:
    return lambda project: write_project("topf", project, tmp_path, monkeypatch)


def run_import(project: Project, capsys: Capture, *options: str) -> tuple[int, str]:
    code = main([*project.arguments, "--name=imported", "--output=json", *options])
    return code, "".join(capsys.readouterr())


def with_markers(text: str) -> str:
    for value, marker in machine_secrets(bundle()):
        text = text.replace(value, marker)
    return re.sub(r"-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----", "<certificate>", text)


@pytest.mark.parametrize("name", RECORDED)
def test_fake_renders_what_topf_rendered(name: str, topf: Any) -> None:
    rendered = topf(PROJECTS["topf"][name]).render()
    for file, recorded in RECORDED[name].items():
        assert list(yaml.safe_load_all(with_markers(rendered[file]))) == list(yaml.safe_load_all(recorded))


def test_patches_are_read_in_topfs_order(topf: Any) -> None:
    files = read_project(topf(LINKED).folder).patch_files("worker-10")
    expected = ["a.yaml", "z.yaml", "b.yaml.disabled", "c", "disk.yaml", "motto.yaml", "name.yaml.tpl", "swap.yaml"]
    assert [file.name for file in files] == expected


@pytest.mark.parametrize("name", PROTECTED)
def test_protected_value_is_not_written(name: str, topf: Any, capsys: Capture) -> None:
    code, output = run_import(topf(PROTECTED[name]), capsys)
    assert code == 0 and "hush" not in output, output
    assert "MOTTO: {{ secret(" in output or "schematicId" in output


@pytest.mark.parametrize(
    ("template", "values"),
    [
        ("a: ref+vault://x#/y # not ref+vault://{{ .Old }}", ["hush-x#/y"]),
        ("a: [ref+vault://x, 'ref+vault://my vault/y']", ["hush-x", "hush-my vault/y"]),
        ("a: ['no # comment', ref+vault://x+/{{ .Node.Host }}]", ["hush-x"]),
        ("{{/* ref+vault://x */}}", []),
        ('a: {{ "SAYING" | env }} {{ .Data.env }} {{ index .Data "env" }}', ["hush-motto"]),
    ],
)
def test_secrets_of_a_template_are_found(template: str, values: list[str], topf: Any) -> None:
    folder = topf({"files": {"a.tpl": template}, "environment": {"SAYING": "hush-motto"}}).folder
    assert [value for _, value in read_template(folder / "a.tpl", folder, ()).secrets] == values


@pytest.mark.parametrize("reference", ["ref+vault://{{ .Node.Host }}", '{{ "ref+vault://" }}x'])
def test_computed_reference_needs_plaintext(reference: str, topf: Any, capsys: Capture) -> None:
    project = topf({"files": {"all/env.yaml.tpl": MOTTO % reference}})
    code, output = run_import(project, capsys)
    assert code == 1 and "computes a vals reference" in output and "--plaintext all/env.yaml.tpl" in output
    assert run_import(project, capsys, "--plaintext", "all/env.yaml.tpl")[0] == 0


@pytest.mark.parametrize(
    ("described", "message"),
    [
        ({}, "secrets.yaml is empty"),
        ({"cluster": {"secretsProvider": "true"}}, "secretsProvider printed nothing"),
        ({"cluster": {"secretsProvider": "./vault"}}, "./vault is not an executable"),
        ({"nodes": {"worker-1": {"host": "cp-1"}}}, "two nodes have the same host"),
    ],
)
def test_project_is_rejected_before_topf_runs(
    described: dict[str, Any], message: str, topf: Any, capsys: Capture, tmp_path: Path
) -> None:
    project = topf(described)
    (project.folder / "secrets.yaml").write_text("")
    (tmp_path / "programs" / "topf").write_text("#!/bin/sh\nexit 3\n")
    code, output = run_import(project, capsys)
    assert code == 1 and message in output


def test_environment_cannot_make_topf_store_or_submit_anything(topf: Any, capsys: Capture, tmp_path: Path) -> None:
    project = topf({"environment": {"TOPF_CONFIRM": "false", "TOPF_SUBMIT_TO_FACTORY": "true"}})
    (tmp_path / "programs" / "topf").write_text('#!/bin/sh\necho "got <$TOPF_CONFIRM$TOPF_SUBMIT_TO_FACTORY>"; exit 1')
    assert "got <>" in run_import(project, capsys)[1]


def test_missing_version_is_warned_of_but_a_schematic_template_is_not(topf: Any, capsys: Capture) -> None:
    cluster = {"talosVersion": None, "schematicId": "@image.yaml.tpl"}
    files = {"image.yaml.tpl": "customization: {extraKernelArgs: ['host={{ .Node.Host }}']}"}
    warnings = str(json.loads(run_import(topf({"cluster": cluster, "files": files}), capsys)[1])["warnings"])
    assert "has no talosVersion" in warnings and "is not imported" not in warnings
