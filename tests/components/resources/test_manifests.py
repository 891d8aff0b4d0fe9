"""What the state and previews have of manifests, and what is said of a change."""

import shutil
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pulumi
import pytest
import yaml

from components.changes.manifests import _tell
from components.resources.manifests import _manifests, shown
from talos_stacks.machineconfig import make_plan

ROOT = Path(__file__).parents[3]
OPEN = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: hello}\ndata: {a: b}\n"
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: hello}\ndata: {a: aHVudGVyMg==}\n"


def stack() -> Any:
    return yaml.safe_load((ROOT / "Pulumi.lab.yaml").read_text())["config"]["talos-stacks:cluster"]


def patch(folder: Path, text: str) -> Path:
    patches = shutil.copytree(ROOT / "patches", folder / "patches", ignore=shutil.ignore_patterns("node", "zone"))
    (patches / "controlplane/70-own.yaml.j2").write_text(text)
    return patches


@pytest.mark.parametrize(
    "text",
    [
        '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x"}, "data": {"dsn": "aHVudGVy"}}',
        "{apiVersion: v1, kind: Secret, metadata: {name: x}, stringData: {dsn: hunter2}}",
        "{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Secret, metadata: {name: x}}]}",
    ],
)
def test_a_secret_is_known_however_it_is_written(text: str, tmp_path: Path) -> None:
    listed = yaml.safe_dump({"cluster": {"inlineManifests": [{"name": "one", "contents": text}]}})
    assert shown(make_plan(stack(), patches=patch(tmp_path, listed))) == {"one": ""}


def test_texts_are_shown_unless_they_are_or_ask_for_secrets(tmp_path: Path) -> None:
    listed = [{"name": "open", "contents": OPEN}, {"name": "hidden", "contents": SECRET}]
    text = yaml.safe_dump({"cluster": {"inlineManifests": listed}})
    text += '    - name: asks\n      contents: {{ secret("pw") | flow }}\n'.replace("    -", "  -").replace(
        "      c", "    c"
    )
    text += '  extraManifests: ["https://m.example/?t={{ secret("pw") }}", "https://m.example/a.yaml"]\n'
    found = shown(make_plan(stack(), patches=patch(tmp_path, text)))
    url = "https://m.example/a.yaml"
    assert found == {"open": OPEN, "hidden": "", "asks": "", url: url}


def test_a_manifest_that_only_speaks_of_secrets_is_shown_and_one_with_a_password_is_not(tmp_path: Path) -> None:
    open_ones = [
        "automountServiceAccountToken: true",
        "volumes: [{name: a, secret: {secretName: certs}}]",
        "volumes:\n  - secret:\n      secretName: certs",
        "env: [{name: A, valueFrom: {secretKeyRef: {name: keys, key: token}}}]",
        'data: {policy-secrets-namespace: "cilium-secrets"}',
        "rules: [{resources: [secrets], verbs: [get]}]",
    ]
    hidden = ["data: {password: hunter2}", "data:\n  app.conf: |\n    secretKey=hunter2", "data: {dsn: 'pg://a:b@c'}"]
    texts = [f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: x}}\n{each}\n" for each in (*open_ones, *hidden)]
    listed = yaml.safe_dump(
        {"cluster": {"inlineManifests": [{"name": f"m{at}", "contents": each} for at, each in enumerate(texts)]}}
    )
    found = shown(make_plan(stack(), patches=patch(tmp_path, listed)))
    assert [bool(text) for text in found.values()] == [True] * len(open_ones) + [False] * len(hidden)


async def test_what_may_not_be_shown_is_a_digest_that_is_a_secret_under_a_name_that_says_nothing() -> None:
    listed = [{"name": "open", "contents": OPEN}, {"name": "hidden", "contents": SECRET}]
    text = yaml.safe_dump({"cluster": {"inlineManifests": listed, "extraManifests": ["https://m.example/?t=hunter2"]}})
    found = _manifests({"open": OPEN, "hidden": ""}, [text])
    assert list(found) == ["open", "hidden", "(secret 1)"] and found["open"] == OPEN
    for name in ("hidden", "(secret 1)"):
        value = found[name]
        assert isinstance(value, pulumi.Output) and await value.is_secret()


async def test_a_text_that_is_another_one_than_the_files_say_is_not_shown() -> None:
    """A secret in the same file can make the plan guess."""
    text = yaml.safe_dump({"cluster": {"inlineManifests": [{"name": "open", "contents": "a: hunter2"}]}})
    assert isinstance(_manifests({"open": "a: 1"}, [text])["open"], pulumi.Output)


@pytest.fixture
def said(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    lines: list[str] = []
    monkeypatch.setattr("pulumi.log.info", lines.append)
    return lines


async def tell(old: Any, new: Any, was: str = "v1.13.9", **seen: Any) -> None:
    sides = {"old_inputs": {"talos": was, "manifests": old}, "new_inputs": {"talos": "v1.13.9", "manifests": new}}
    await _tell(SimpleNamespace(**sides, old_outputs=seen))  # type: ignore[arg-type]


async def test_a_preview_names_each_manifest_that_changes_and_what_is_deleted(said: list[str]) -> None:
    two = f"{OPEN}---\n{OPEN.replace('hello', 'more')}"
    old, new = {"a": two, "b": OPEN.replace("hello", "b"), "c": "digest"}, {"a": OPEN, "d": OPEN}
    await tell(old, new, drift={"Secret x/y": "is in no manifest any more: it is deleted"})
    gone = "; deleted from Kubernetes, unless somebody else took it over: "
    assert said == [
        f"manifest a: changed{gone}ConfigMap more",
        f"manifest b: removed{gone}ConfigMap b",
        f"manifest c: removed{gone}what it made",
        "manifest d: added",
        "Secret x/y is in no manifest any more: it is deleted",
    ]


async def test_what_older_talos_made_is_not_deleted_and_the_preview_says_so_in_the_run_of_an_upgrade_too(
    said: list[str],
) -> None:
    await tell({"b": OPEN}, {}, was="v1.12.4")
    why = "Talos before 1.13 did not note what it made, so this stays in Kubernetes"
    assert said == [f"manifest b: removed; {why}: ConfigMap hello"]


async def test_the_first_time_on_a_living_cluster_is_said(monkeypatch: pytest.MonkeyPatch) -> None:
    lines: list[str] = []
    monkeypatch.setattr("pulumi.log.warn", lines.append)
    for living in (True, False):
        new = {"living": living, "manifests": {"a": OPEN}}
        await _tell(SimpleNamespace(old_inputs=None, new_inputs=new, old_outputs=None))  # type: ignore[arg-type]
    (line,) = lines
    assert "for the first time: edits that Talos never applied are applied now" in line
