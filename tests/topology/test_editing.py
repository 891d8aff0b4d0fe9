"""Edits of a stack file keep its form and all other values."""

import json
from pathlib import Path

import pytest
import yaml

from talos_stacks.engine.stack import PulumiStack
from talos_stacks.topology.stackfile import CLUSTER, StackFileError
from talos_stacks.topology.stackfile.document import StackDocument, edit_cluster

BEFORE = """\
secretsprovider: awskms://key
config:
  talos-stacks:cluster:
    name: café # kept
    waivers:
      - { check: a } # removed
      - { check: b, path: old } # moved
    versions:
      contract: v1.12
"""
AFTER = BEFORE.replace("      - { check: a } # removed\n", "").replace("old", "new") + "      contractProof: x\n"
FORMS = {
    "plain": lambda text: text,
    "windows": lambda text: "\ufeff" + text.replace("\n", "\r\n"),
    "carriage returns": lambda text: text.replace("\n", "\r"),
    "markers": lambda text: f"---\n{text}---\n",
    "indented": lambda text: "".join(f"  {line}\n" for line in text.splitlines()),
    "short key": lambda text: text.replace("talos-stacks:", ""),
    "flow": lambda text: yaml.dump(yaml.safe_load(text), default_flow_style=True, width=999),
    "json": lambda text: json.dumps(yaml.safe_load(text), ensure_ascii=False, indent="\t") + "\n",
}


def edit(text: str, cluster: dict, shared: str = "") -> str:
    return edit_cluster("file", text.encode(), cluster, lambda _: shared.encode()).decode()


def stack(cluster: str) -> str:
    return f"# kept\nconfig:\n  {CLUSTER}:\n" + "".join(f"    {line}\n" for line in cluster.splitlines())


@pytest.mark.parametrize("form", FORMS)
def test_edit_keeps_the_form(form: str) -> None:
    assert edit(FORMS[form](BEFORE), yaml.safe_load(AFTER)["config"][CLUSTER]) == FORMS[form](AFTER)


@pytest.mark.parametrize("form", FORMS)
def test_secrets_provider_is_found_in_every_form(form: str, tmp_path: Path) -> None:
    (tmp_path / "Pulumi.yaml").touch()
    (tmp_path / "Pulumi.a.yaml").write_bytes(FORMS[form](BEFORE).encode())
    assert PulumiStack(Path("pulumi"), "a", tmp_path).setting("secretsprovider") == "awskms://key"


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("a: &a { k: 1 }\nb: *a", "a: &a { k: 2 }\nb: *a"),
        ("a: &a { k: 1 }\nb: *a", "a: &a { k: 2 }\nb: { k: 1 }"),
        ("a: &a { k: 1 }\nb: *a", "a: &a { k: 1 }\nb: { k: 2 }"),
        ("a: &a 1\nb: [*a]", "a: 2\nb: [1]"),
        ("a: &a { k: 1, l: 1 }\nb:\n  <<: *a\n  m: 1", "a: &a { k: 1, l: 1 }\nb:\n  l: 1\n  m: 1"),
        ("? a\n: 1", "a: 1\nb: 2"),
    ],
)
def test_layout_changes_only_if_the_edit_needs_it(before: str, after: str) -> None:
    assert edit(stack(before), yaml.safe_load(after)) == stack(after)


@pytest.mark.parametrize(
    ("own", "merged", "written"),
    [
        ("", {"k": 2, "l": [1, 2]}, {"k": 2}),
        ("", {"k": 1, "l": [1, 3]}, {"l": [1, 3]}),
        ("data: { l: [3] }", {"k": 1}, {"l": None}),
        ("data: null", {"m": 1}, {"k": None, "l": None, "m": 1}),
    ],
)
def test_inherited_value_is_overridden(own: str, merged: dict, written: dict) -> None:
    text = edit(stack(f"extends: a.yaml\n{own}"), {"data": merged}, "data: { k: 1, l: [1, 2] }")
    assert yaml.safe_load(text)["config"][CLUSTER] == {"extends": "a.yaml", "data": written}


def test_empty_first_document_is_rejected() -> None:
    with pytest.raises(StackFileError, match="file:4: follows an empty YAML document"):
        StackDocument.parse("file", f"---\n# header\n---\n{BEFORE}".encode())
