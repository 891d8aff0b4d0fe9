"""A secret in an inline manifest is a value, whatever the style of its scalar."""

import json
import textwrap

import pytest
import yaml

from talos_stacks.machineconfig.checks import check_secret_values
from talos_stacks.machineconfig.placeholder import placeholder, resolve_patch_secrets, substitute_in_manifest
from tests.machineconfig.awkward_texts import AWKWARD_TEXTS
from tests.machineconfig.stacks import check_patches, rendered, stack, write

P = placeholder("a")
TEXTS = [
    *AWKWARD_TEXTS,
    P,
    "correct horse #42",
    "12345",
    "yes",
    "No",
    "it''s",
    '"quoted"',
    "a\n  b\n",
    "|\n    a",
    "a\n\n",
]
FORMS = {
    "{}": "{}",
    "'{}'": "{}",
    '"{}"': "{}",
    "x {}/y # comment": "x {}/y",
    "&anchor {}": "{}",
    "|\n    first\n    x={}\n": "first\nx={}\n",
    "|-\n    {}": "{}",
    ">-\n    first\n    {}": "first {}",
}


@pytest.mark.parametrize("value", TEXTS)
def test_any_text_arrives_unchanged_in_each_style(value):
    for form, expected in FORMS.items():
        text = f"stringData:\n  a: {form.format(P)}\n  # was {P}\n  b: [{P}, c]\n"
        filled = substitute_in_manifest(text, {"a": value})
        assert yaml.safe_load(filled) == {"stringData": {"a": expected.format(value), "b": [value, "c"]}}, filled


@pytest.mark.parametrize("value", TEXTS)
def test_any_text_arrives_unchanged_in_helm_values(value):
    filled = substitute_in_manifest(f"spec:\n  valuesContent: |\n    password: {P}\n    b: c\n", {"a": value})
    assert yaml.safe_load(yaml.safe_load(filled)["spec"]["valuesContent"]) == {"password": value, "b": "c"}


def test_value_that_yaml_reads_as_it_is_gets_no_quotes():
    text = f"a: {P}\nb: '{P}'\nreplicas: {placeholder('n')}\n---\n{placeholder('whole')}\n"
    filled = substitute_in_manifest(text, {"a": "x-1", "n": "3", "whole": "kind: A\nb: c"})
    assert filled == "a: x-1\nb: 'x-1'\nreplicas: 3\n---\nkind: A\nb: c\n"


SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: a}\nstringData:\n  a: "
INLINE = "cluster:\n  inlineManifests:\n    - name: a\n      contents: "


@pytest.mark.parametrize("value", ["correct horse #42", "12345", "a\\nb", "it''s"])
@pytest.mark.parametrize(
    "contents",
    [
        "|\n" + textwrap.indent(SECRET + '{{ secret("a") }}', " " * 8),
        '{{ include("manifests/a.yaml", secrets=[secret("a")]) | flow }}',
    ],
)
def test_template_gives_a_manifest_the_exact_secret(contents, value, tmp_path):
    write(tmp_path, {"controlplane/80-a.yaml.j2": INLINE + contents, "manifests/a.yaml": f"{SECRET}<secret a>\n"})
    (patch,) = rendered(stack(), "cp1", tmp_path)
    (manifest,) = yaml.safe_load(resolve_patch_secrets(patch, {"a": value}).text)["cluster"]["inlineManifests"]
    assert yaml.safe_load(manifest["contents"])["stringData"] == {"a": value}


@pytest.mark.parametrize(
    ("text", "count"),
    [
        (INLINE + json.dumps(f"{SECRET}<secret a>"), 1),
        ("machine: {env: {A: x <secret a>}}", 1),
        (INLINE + json.dumps(f"{SECRET}b # <secret a>\ndescription: the <secret name>"), 0),
    ],
)
def test_leftover_marker_is_an_error(text, count, tmp_path):
    write(tmp_path, {"controlplane/80-a.yaml": text})
    findings = check_patches(stack(), {"cp1": rendered(stack(), "cp1", tmp_path)})
    assert [one.value for one in findings if one.check == "secret-marker"] == ["<secret a>"] * count


def test_marker_in_the_value_of_a_secret_is_text(tmp_path):
    write(tmp_path, {"controlplane/80-a.yaml.j2": "machine: {env: {A: {{ secret('a') | flow }} }}"})
    patches = [resolve_patch_secrets(patch, {"a": "x <secret b>"}) for patch in rendered(stack(), "cp1", tmp_path)]
    assert "x <secret b>" in "".join(patch.text for patch in patches)
    assert "secret-marker" not in {one.check for one in check_secret_values(stack(), {"cp1": patches}, "fails")}
