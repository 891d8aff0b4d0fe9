"""A secret is substituted exactly wherever a template outputs it, and a template cannot inspect it."""

import json
import re
from pathlib import Path

import pytest

from talos_stacks.findings import Finding, Location
from talos_stacks.machineconfig import Patch
from talos_stacks.machineconfig.final_config import generate_args
from talos_stacks.machineconfig.placeholder import (
    finding_with_markers,
    increment_quote_depth,
    is_marker,
    placeholder,
    placeholder_bundle,
    resolve_patch_secrets,
    substitute_secrets,
    with_markers,
)
from talos_stacks.machineconfig.render import TemplateFile
from talos_stacks.machineconfig.sources import Sources
from talos_stacks.machinery import generate_configuration
from talos_stacks.machinery.yaml.load import load
from tests.machineconfig.awkward_texts import AWKWARD_TEXTS
from tests.machineconfig.queries import findings_of
from tests.machineconfig.stacks import check_patches, render_errors, rendered, stack, write

P = placeholder("a")
J = increment_quote_depth(f'"{P}"')
JJ = increment_quote_depth(json.dumps(f'{{"k": {J}}}'))
NASTY = [*AWKWARD_TEXTS, P, J]


def templates(value: str) -> list[tuple[str, str]]:
    """Return texts with a placeholder, each with the value that it must have after substitution."""
    inner = re.sub(
        "[\x7f-\x9f\u2028\u2029\ufeff]", lambda match: f"\\u{ord(match[0]):04x}", json.dumps(value, ensure_ascii=False)
    )
    return [
        (f"a: {P}", value),
        (f'a: "{P}"', value),
        (f"a: '{P}'", value),
        (f"a: {J}", value),
        (f"b: 1\na: x-{P}-y # c\nc: 1\n", f"x-{value}-y"),
        (f'a: "x {P}\\n{P}"\n', f"x {value}\n{value}"),
        (f"a: |\n  l1\n  k: {P}\n\nb: 2\n", f"l1\nk: {value}\n"),
        (f"a: >-\n  l1\n  k: {P}\n# c\nb: 2", f"l1 k: {value}"),
        (f"x:\n- a\n- b: |-\n    {P}\na: {P}\n", value),
        (f"a: &x !!str {P}\nb: *x", value),
        (f'é: "☃😀"\n\n# é\na: {P}', value),
        (f"a: first\n  {P}\n", f"first {value}"),
        (f'a: |\n  {{"k": {J}}}\n', f'{{"k": {inner}}}\n'),
        (f"a: {JJ}", f'{{"k": {inner}}}'),
    ]


@pytest.mark.parametrize("value", NASTY)
def test_substitution_is_exact_and_keeps_line_numbers(value: str) -> None:
    for text, expected in templates(value):
        substituted = substitute_secrets(text, {"a": value})
        assert load(substituted)[0]["a"] == expected, (text, substituted)
        assert substituted.count("\n") == text.count("\n")
    if len(value) < 500 and value:
        assert load(substitute_secrets(f'["x", {{ {P}: 1 }}]', {"a": value})) == [["x", {value: 1}]]
        assert load(substitute_secrets(f"- {P}\n- {P}: {P}", {"a": value})) == [[value, {value: value}]]


@pytest.mark.parametrize("value", NASTY)
@pytest.mark.parametrize(
    "template", ['{{ secret("a") }}', '"{{ secret("a") }}"', '{{ secret("a") | flow }}', '{{ secret("a") | tojson }}']
)
def test_secret_reaches_the_final_config_unchanged(template: str, value: str, tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": f"machine:\n  sysctls:\n    before: x\n    a: {template}\n"})
    topology = stack()
    patches = [resolve_patch_secrets(patch, {"a": value}) for patch in rendered(topology, "w1", tmp_path)]
    text = generate_configuration(generate_args(topology, topology.node("w1"), patches, placeholder_bundle()))
    assert load(text)[0]["machine"]["sysctls"] == {"before": "x", "a": value}


MANIFEST = """cluster:
  inlineManifests:
    - name: credentials
      contents: |
        apiVersion: v1
        kind: Secret
        metadata: {name: credentials}
        stringData:
          before: x
          whole: {{ secret("a") | flow }}
          inside: {{ ("https://u:" ~ secret("a") ~ "@h") | flow }} # a comment
        # the end
"""


@pytest.mark.parametrize("value", NASTY)
def test_secret_reaches_an_inline_manifest_unchanged(value: str, tmp_path: Path) -> None:
    write(tmp_path, {"controlplane/70-a.yaml.j2": MANIFEST})
    topology = stack()
    patches = [resolve_patch_secrets(patch, {"a": value}) for patch in rendered(topology, "cp1", tmp_path)]
    text = generate_configuration(generate_args(topology, topology.node("cp1"), patches, placeholder_bundle()))
    (manifest,) = load(text)[0]["cluster"]["inlineManifests"]
    (secret,) = load(manifest["contents"])
    assert secret["stringData"] == {"before": "x", "whole": value, "inside": f"https://u:{value}@h"}
    assert manifest["contents"].endswith(" # a comment\n# the end\n")


def test_number_or_boolean_field_is_substituted_unquoted() -> None:
    text = f"machine: {{network: {{interfaces: [{{interface: eth9, mtu: {P}, dhcp: {P}}}]}}, env: {{A: {P}}}}}\n"
    assert substitute_secrets(text, {"a": "9000"}) == text.replace(f"A: {P}", 'A: "9000"').replace(P, "9000")
    assert substitute_secrets(text, {"a": "9000, x: y"}) == text.replace(P, '"9000, x: y"')


def test_placeholder_without_a_value_is_kept() -> None:
    assert substitute_secrets(f"a: {placeholder('other')}\n", {"a": "x"}) == f'a: "{placeholder("other")}"\n'


@pytest.mark.parametrize(
    "expression",
    [
        "s | upper", "s | lower", "s | length", "s | list", "s | first", "s | join('-')", "s | reverse",
        "s | replace('c', 'k')", "s | int", "s | title", "s | trim", "s | unique", "s | sort", "s | select",
        "s[:6]", "s[2]", "s[-1]", "s.upper()", "s.split('x')", "s.startswith('c')", "s + 'x'", "'x' + s", "s * 2",
        "s == 'x'", "'c' in s", "s < 'x'", "s in ['x']", "[s, s] | sort | first", "[s] | map('upper') | first",
        "{s: 1} | flow", "{'x': 1}[s]", "s is lower", "(s ~ 'x') | upper", "[[s]] == [[s]]", "1 if s == 'x' else 2",
        "include(s)", "include('a', exact=s)", "secret(s)",
        "'x' | replace('x', s)", "'x' | indent(s | length)", "('a' ~ s) | length",
        "(s | flow) | length", "'x' is eq(s)", "[s] | select('eq', 'x') | list",
        "[{'a': s}] | map(attribute='a') | map('upper') | list", "[{'a': s}] | sort(attribute='a')",
    ],
)  # fmt: skip
def test_secret_cannot_be_inspected_or_modified(tmp_path: Path, expression: str) -> None:
    template = f'a: 1\nb: {{% set s = secret("pw") %}}{{{{ {expression} }}}}\n'
    write(tmp_path, {"all/10-a.yaml.j2": template})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.location.line == 2
    assert "inspects or modifies the value of a secret" in finding.message, finding.message
    assert finding.hint.startswith("store it in the form that you need, and output it unchanged")
    assert placeholder("pw") not in str(finding)


def test_include_replaces_only_the_markers_of_the_secrets_that_it_is_given(tmp_path: Path) -> None:
    template = 'a: {{ include("manifests/a", secrets=[secret("pw")]) | flow }}\n'
    write(tmp_path, {"manifests/a": "<secret pw> <secret other>", "all/10-a.yaml.j2": template})
    patch = TemplateFile(Sources(tmp_path), tmp_path / "all/10-a.yaml.j2", "all/10-a.yaml.j2").patch({})
    assert resolve_patch_secrets(patch, {"pw": 'a"b', "other": "c"}).text == 'a: "a\\"b <secret other>"\n'
    write(tmp_path, {"all/10-a.yaml.j2": template.replace('secret("pw")', '"pw"')})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.hint == 'write secrets=[secret("name")]'


def test_looping_over_a_secret_is_rejected(tmp_path: Path) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": 'a: 1\n{% for c in secret("pw") %}\n{{ c }}\n{% endfor %}\n'})
    (finding,) = render_errors(stack(), "cp1", tmp_path)
    assert finding.location.line == 2 and "inspects or modifies the value of a secret" in finding.message


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("{{ s }}", 'p"w'),
        ("{{ 'user:' ~ s }}", 'user:p"w'),
        ("{{ s | flow }}", 'p"w'),
        ("{{ [s, 'x'] | join(':') }}", 'p"w:x'),
        ("{{ s | default('x') }}", 'p"w'),
        ("{{ s if s is defined else 'x' }}", 'p"w'),
        ("{{ [s] | first }}", 'p"w'),
        ("{% set t %}<{{ s }}>{% endset %}{{ t }}", '<p"w>'),
        ("{{ {'k': s} | flow | flow }}", '{"k": "p\\"w"}'),
    ],
)
def test_secret_can_be_joined_with_other_text(tmp_path: Path, expression: str, value: str) -> None:
    write(tmp_path, {"all/10-a.yaml.j2": f'a: {{% set s = secret("pw") %}}{expression}\n'})
    (patch,) = rendered(stack(), "cp1", tmp_path)
    assert load(resolve_patch_secrets(patch, {"pw": 'p"w'}).text) == [{"a": value}]


def test_placeholder_is_shown_as_a_marker() -> None:
    assert with_markers(f"x {P} {J} y") == 'x <secret a> "<secret a>" y'
    assert is_marker("<secret a-b_c>") and not is_marker("<secret a> b")
    finding = Finding(Location("patches/all/10-a.yaml.j2", 1, (P, 1), P), P, P, value=P)
    assert placeholder("a") not in repr(finding_with_markers(finding))
    only = Finding(Location("patches/all/10-a.yaml.j2", 1, document=P), "m", "r")
    assert finding_with_markers(only).location.document == "<secret a>"


@pytest.mark.parametrize("name", ["a", "ab", "abc", "registryPassword", "x" * 60])
def test_placeholder_is_alphanumeric_and_valid_base64(name: str) -> None:
    text = placeholder(name)
    assert len(text) % 4 == 0 and text.isalnum() and with_markers(text) == f"<secret {name}>"


KIND = 'apiVersion: v1alpha1\nkind: UserVolumConfig\nname: {{ secret("a") }}\n'
FINDINGS = [
    (KIND, 'unknown document kind UserVolumConfig; did you mean "UserVolumeConfig"?'),
    ('apiVersion: v1alpha1\nkind: {{ secret("a") }}\n', "unknown document kind <secret a>; "),
    (
        'machine:\n  env: {A: {{ secret("a") }}}\n  sysctl: {}\n',
        ':3 (cp1): machine.sysctl is an unknown key; did you mean "sysctls"?',
    ),
    ('machine:\n  env: {A: {{ secret("a") }}}\n  {{ secret("a") }}: {}\n', "<secret a>"),
    ('machine:\n  env: {A: {{ secret("a") }}}\n  time: {bootTimeout: soon}\n', "not soon"),
    ('machine:\n  env: {A: {{ secret("a") }}, A: 1}\n', "duplicate key machine.env.A"),
    ('machine:\n  env: {A: {{ secret("a") }}}\n  a: [\n', "is not valid YAML: "),
    ('machine:\n  env: {A: {{ secret("a") }}}\n  network: {hostname: other}\n', "sets the hostname other"),
]


@pytest.mark.parametrize(("text", "expected"), FINDINGS)
def test_finding_shows_everything_except_the_secret(text: str, expected: str, tmp_path: Path) -> None:
    write(tmp_path, {"node/cp1/70-a.yaml.j2": text})
    topology = stack()
    lines = [str(finding) for finding in check_patches(topology, {"cp1": rendered(topology, "cp1", tmp_path)})]
    assert any(expected in line for line in lines), lines
    assert not any(P in line or "a secret value" in line for line in lines)


@pytest.mark.parametrize(
    ("keys", "missing"),
    [
        ("kind: KubeAuthenticationWebhookConfig, version", "kubeconfig"),
        ("kind: VirtualMachineProfileConfig, name: a, machine", "cpu.mode"),
    ],
)
def test_missing_key_is_reported_although_its_map_begins_in_the_line_of_a_secret(tmp_path, keys, missing):
    (finding,) = findings_of(tmp_path, "{apiVersion: v1alpha1, " + keys + ': {{ secret("a") | flow }} }\n')
    assert f"{missing} is missing" in finding


def test_patch_repr_hides_secret_values() -> None:
    patch = resolve_patch_secrets(Patch("all/10-a.yaml.j2", f"a: {P}\n", frozenset({"a"})), {"a": "hunter2"})
    assert patch.text == 'a: "hunter2"\n' and "hunter2" not in repr(patch)


def test_patch_gets_only_the_secrets_that_it_has_asked_for() -> None:
    patch = Patch("all/10-a.yaml.j2", f"a: {P}\nb: {placeholder('token')}\n", frozenset({"a"}))
    resolved = resolve_patch_secrets(patch, {"a": "x", "token": "hunter2"})
    assert load(resolved.text) == [{"a": "x", "b": placeholder("token")}]
