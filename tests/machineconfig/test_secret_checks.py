"""Which patches set a machine secret or have a plaintext secret."""

import json

import pytest

from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.checks import PATCH_CHECKS, WARNING_CHECKS, patch_findings
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.machineconfig.redaction import looks_secret
from tests.documents import document
from tests.machineconfig.stacks import IN_FIELDS, errors_and_warnings, stack

MACHINE_SECRET, PLAINTEXT = "is a machine secret", "a plaintext secret"


def messages(text, words, node="cp1"):
    patches = {node: [Patch("all/70-own.yaml", text)]}
    findings = patch_findings(stack(versions=IN_FIELDS), patches, (*PATCH_CHECKS, *WARNING_CHECKS))
    return [finding.message for finding in findings if words in finding.message]


def secret(name):
    metadata = {"name": name} if name else {}
    return {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": {"a": "hush"}}


def inline(*objects):
    contents = "\n---\n".join(map(json.dumps, objects))
    return json.dumps({"cluster": {"inlineManifests": [{"name": "a", "contents": contents}]}})


@pytest.mark.parametrize(
    ("text", "node", "count"),
    [
        ("machine: {token: a}", "w1", 1),
        ("machine: {token: null}", "w1", 0),
        ("cluster: {etcd: {ca: {crt: a}}}", "cp1", 1),
        ("cluster: {etcd: {ca: {crt: a}}}", "w1", 0),
        ("- {op: add, path: /machine, value: {token: a}}", "w1", 1),
        ("- {op: copy, from: /machine, path: /other, value: {token: a}}", "w1", 0),
    ],
)
def test_patch_may_not_set_a_machine_secret_that_its_node_has(text, node, count):
    assert len(messages(text, MACHINE_SECRET, node)) == count


def test_machine_secret_is_not_reported_as_plaintext_too():
    text = "cluster: {secret: '-----BEGIN PRIVATE KEY-----'}"
    assert messages(text, MACHINE_SECRET) and not messages(text, PLAINTEXT)


@pytest.mark.parametrize(
    ("objects", "subject"),
    [
        pytest.param([secret("a")], "Secret a contains", id="one"),
        pytest.param([secret("a"), secret("b")], "Secret a and Secret b contain", id="two"),
        pytest.param([secret("")], "a Secret contains", id="no name"),
        pytest.param([secret(placeholder("name"))], "a Secret contains", id="secret name"),
        pytest.param([{"apiVersion": "v1", "kind": "List", "items": [secret("a")]}], "Secret a contains", id="List"),
    ],
)
def test_secret_with_plaintext_data_is_named(objects, subject):
    assert messages(inline(*objects), PLAINTEXT) == [f"{subject} {PLAINTEXT}"]


def test_commented_password_in_a_file_is_no_plaintext_secret():
    def with_file(content):
        return json.dumps({"machine": {"files": [{"path": "/var/a.conf", "op": "create", "content": content}]}})

    assert messages(with_file("requirepass hush"), PLAINTEXT) and not messages(with_file("# requirepass a"), PLAINTEXT)


@pytest.mark.parametrize(("path", "expected"), [(("headers", 0, "value"), True), (("limit", "value"), False)])
def test_value_is_hidden_only_in_a_list_where_its_name_is_a_sibling(path, expected):
    assert looks_secret(path, "a") is expected


def test_state_without_keys_does_not_depend_on_a_kms(tmp_path):
    text = document("VolumeConfig", name="STATE", encryption={"provider": "luks2", "keys": []})
    errors, warnings = errors_and_warnings(tmp_path, {"all/70-own.yaml": text})
    assert "only a KMS" not in "".join((*errors, *warnings))
