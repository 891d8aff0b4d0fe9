"""Which manifest names and texts appear in plaintext in previews and in the state."""

import shutil
from collections.abc import Callable, Sequence
from pathlib import Path

import pulumi
import pytest
import yaml
from talos_stacks.components.changes.config_impact import _describe_changes
from talos_stacks.components.resources.cluster import _manifest_inputs, visible_manifests

from talos_stacks.clients.talos.machine_config import digest
from talos_stacks.lifecycle.manifests.spec import changed
from talos_stacks.machineconfig import make_plan
from tests.documents import document
from tests.examples import lab_cluster
from tests.versions import CONTRACT_1_13, DEFAULT

ROOT = Path(__file__).parents[3]
CONFIG_MAP = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: hello}\ndata: {a: b}\n"
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: hello}\ndata: {a: aHVudGVyMg==}\n"
Form = Callable[..., str]


def as_fields(inline: dict[str, str], urls: Sequence[str] = ()) -> str:
    manifests = [{"name": name, "contents": text} for name, text in inline.items()]
    return yaml.safe_dump({"cluster": {"inlineManifests": manifests, "extraManifests": list(urls)}})


def as_documents(inline: dict[str, str], urls: Sequence[str] = ()) -> str:
    documents = [document("KubeInlineManifestConfig", name=name, manifest=text) for name, text in inline.items()]
    documents += [document("KubeExternalManifestConfig", name=f"url{i}", url=url) for i, url in enumerate(urls)]
    return "---\n".join(documents)


@pytest.fixture(params=[as_documents, as_fields])
def form(request: pytest.FixtureRequest) -> Form:
    return request.param


def visible(folder: Path, form: Form, inline: dict[str, str], urls: Sequence[str] = ()) -> dict[str, str]:
    patches = shutil.copytree(ROOT / "patches", folder / "patches", ignore=shutil.ignore_patterns("node", "zone"))
    (patches / "controlplane/70-own.yaml.j2").write_text(form(inline, urls))
    cluster = lab_cluster(CONTRACT_1_13 if form is as_fields else DEFAULT)
    return dict(visible_manifests(make_plan(cluster, patches=patches)))


@pytest.mark.parametrize(
    "text",
    [
        '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "x"}, "data": {"dsn": "aHVudGVy"}}',
        "{apiVersion: v1, kind: Secret, metadata: {name: x}, stringData: {dsn: hunter2}}",
        "{apiVersion: v1, kind: List, items: [{apiVersion: v1, kind: Secret, metadata: {name: x}}]}",
    ],
)
def test_secret_object_is_hidden_in_json_and_flow_style(text: str, form: Form, tmp_path: Path) -> None:
    assert visible(tmp_path, form, {"one": text}) == {"one": ""}


def test_manifest_is_hidden_if_it_contains_or_references_secrets(form: Form, tmp_path: Path) -> None:
    inline = {"open": CONFIG_MAP, "hidden": SECRET, "asks": '{{ secret("pw") }}'}
    url = "https://m.example/a.yaml"
    manifests = visible(tmp_path, form, inline, ['https://m.example/?t={{ secret("pw") }}', url])
    external = {url: url} if form is as_fields else {"url0": "", "url1": url}  # Only a document has a name.
    assert manifests == {"open": CONFIG_MAP, "hidden": "", "asks": "", **external}


def test_mentions_of_secrets_are_shown_but_passwords_are_hidden(form: Form, tmp_path: Path) -> None:
    harmless = [
        "automountServiceAccountToken: true",
        "volumes: [{name: a, secret: {secretName: certs}}]",
        "volumes:\n  - secret:\n      secretName: certs",
        "env: [{name: A, valueFrom: {secretKeyRef: {name: keys, key: token}}}]",
        'data: {policy-secrets-namespace: "cilium-secrets"}',
        "rules: [{resources: [secrets], verbs: [get]}]",
    ]
    hidden = ["data: {password: hunter2}", "data:\n  app.conf: |\n    secretKey=hunter2", "data: {dsn: 'pg://a:b@c'}"]
    texts = [f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: x}}\n{content}\n" for content in (*harmless, *hidden)]
    manifests = visible(tmp_path, form, {f"m{index}": text for index, text in enumerate(texts)})
    assert [bool(text) for text in manifests.values()] == [True] * len(harmless) + [False] * len(hidden)


async def test_hidden_manifest_becomes_a_secret_digest_with_a_neutral_name(form: Form) -> None:
    text = form({"open": CONFIG_MAP, "hidden": SECRET}, ["https://m.example/?t=hunter2"])
    manifests = _manifest_inputs({"open": CONFIG_MAP, "hidden": ""}, [text])
    assert list(manifests) == ["open", "hidden", "(secret 1)"] and manifests["open"] == CONFIG_MAP
    for name in ("hidden", "(secret 1)"):
        value = manifests[name]
        assert isinstance(value, pulumi.Output) and await value.is_secret()


async def test_manifest_that_differs_from_the_plan_is_hidden(form: Form) -> None:
    """The plan has placeholders for secrets, so its text can differ from the real one."""
    text = form({"open": "a: hunter2"})
    assert isinstance(_manifest_inputs({"open": "a: 1"}, [text])["open"], pulumi.Output)


@pytest.mark.parametrize("names", [["a-hunter2", "m-token=1"], ["z-hunter2", "m-token=1"]])
async def test_number_of_a_hidden_name_does_not_depend_on_the_name(form: Form, names: list[str]) -> None:
    manifests = _manifest_inputs({}, [form(dict.fromkeys(names, CONFIG_MAP))])
    assert list(manifests) == ["(secret 1)", "(secret 2)"]


async def test_text_that_is_not_clearly_public_is_encrypted_in_the_state(form: Form) -> None:
    text = CONFIG_MAP.replace("a: b", "anything: swordfish")
    value = _manifest_inputs({"own": text}, [form({"own": text})])["own"]
    assert isinstance(value, pulumi.Output) and await value.is_secret() and await value.future() == text


def test_manifest_that_an_earlier_release_stored_as_text_is_no_change() -> None:
    state = {"manifests": {"own": CONFIG_MAP}}
    assert changed(state, {"manifests": {"own": digest(("own", CONFIG_MAP))}}) == {}
    assert changed(state, {"manifests": {"own": digest(("own", SECRET))}}) == {'manifests["own"]': "changed"}


def test_manifest_that_becomes_a_digest_is_not_said_to_lose_its_objects() -> None:
    lines = _describe_changes({"own": CONFIG_MAP}, {"own": digest(("own", CONFIG_MAP))}, "deleted", "its objects")
    assert list(lines) == ["manifest own: changed"]
