"""Files in a known format are parsed, wherever a config carries them."""

import json

import pytest

from talos_stacks.machineconfig.placeholder import placeholder_bundle
from tests.machineconfig.queries import document, findings_of
from tests.machineconfig.stacks import IN_FIELDS
from tests.versions import CONTRACT_1_13

CRI = "/etc/cri/conf.d/20-customization.part"
CERTIFICATE = placeholder_bundle().k8s.crt
FIELDS = {"versions": IN_FIELDS}
READS = "cluster: {apiServer: {extraVolumes: [{hostPath: /var/a, mountPath: /a}], extraArgs: {%s: /a/b}}}\n"


def file(path: str, content: str, op: str = "create") -> str:
    return f"machine: {{files: [{{path: {path}, op: {op}, permissions: 0o444, content: {json.dumps(content)}}}]}}\n"


def customization(content: str) -> str:
    return document("CRICustomizationConfig", f"name: a\ncontent: {json.dumps(content)}")


@pytest.mark.parametrize(
    ("patch", "changes", "expected"),
    [
        (file(CRI, "[plugins]\nhunter2 = hunter2"), {}, f"{CRI} is not valid TOML: its line 2 cannot be parsed, so"),
        (file(CRI, "[hunter2]\n[hunter2]"), {}, "its line 2 repeats a table or key"),
        (file(CRI, "a = {\n b = 1 }"), {"versions": CONTRACT_1_13}, "containerd and the kubelet will not start"),
        (file(CRI, "a = 1\nb = { c = 1, }"), {"versions": CONTRACT_1_13}, "its line 2 cannot be parsed"),
        (file(CRI, 'a = "\\e"'), {"versions": CONTRACT_1_13}, "its line 1 cannot be parsed"),
        (customization('[plugins."a]'), {}, "its line 1 cannot be parsed"),
        (file("/etc/kubernetes/manifests/a", "a: [hunter2"), {}, "the kubelet will not run this pod"),
        (file("/var/a/b", "a: b: c") + READS % "tracing-config-file", FIELDS, "the API server will not start"),
    ],
)
def test_file_that_stops_its_reader_is_rejected_without_quoting_it(tmp_path, patch, changes, expected):
    (error,) = findings_of(tmp_path, patch, **changes)
    assert error.startswith("error: ") and expected in error and error.endswith("[file-syntax]")
    assert "hunter2" not in error


@pytest.mark.parametrize(
    "text",
    ["a = { b = [\n1,\n] }", r"a = 'C:\etc'", r'a = "C:\\etc, }"', "a = 1 # {\nb = 2", 'a = { b = """\n"x"""" }'],
)
def test_older_toml_that_resembles_the_newer_is_accepted(tmp_path, text):
    assert findings_of(tmp_path, file(CRI, text), versions=CONTRACT_1_13) == []


@pytest.mark.parametrize(
    ("patch", "changes", "expected"),
    [
        (file("/var/a.json", "{'a': 1}"), {}, "JSON"),
        (file("/var/a/b", "MIIB") + READS % "peer-ca-file", FIELDS, "PEM"),
        (file("/etc/nfsmount.conf", "[ NFSMount_Global_Options\nhard=True", "overwrite"), {}, "INI"),
        (customization("a = {\n b = 1 }"), {}, "TOML"),
        (document("EtcFileConfig", "name: a.toml\ncontents: 'a: 1'"), {}, "TOML"),
        (document("ExtensionServiceConfig", "name: a\nconfigFiles: [{mountPath: /a.yaml, content: '['}]"), {}, "YAML"),
        (
            document("TrustedRootsConfig", f"name: a\ncertificates: {json.dumps(' '.join(CERTIFICATE.split()))}"),
            {},
            "PEM",
        ),
        ("machine: {udev: {rules: ['KERNEL==sda, MODE=\"0660\"']}}", {}, "udev syntax"),
        ("machine: {registries: {config: {a.example: {tls: {ca: YQ==}}}}}", {}, "PEM"),
    ],
)
def test_other_file_is_a_warning(tmp_path, patch, changes, expected):
    (warning,) = findings_of(tmp_path, patch, **changes)
    assert warning.startswith("warning: ") and f"is not valid {expected}" in warning
    assert warning.endswith("[file-syntax-guess]")


@pytest.mark.parametrize(
    "patch",
    [
        file(CRI, '[plugins]\n  [plugins."io.containerd.cri.v1.images"]\n    discard_unpacked_layers = false\n'),
        file(CRI, "a = {{ secret('number') }}"),
        file("/var/a.json", "{{ secret('json') }}"),
        file("/var/a.yaml", '{\n\t"a": 1\n}'),
        file("/var/a.conf", "{["),
        file("/etc/nfsmount.conf", "[ NFSMount_Global_Options ]\n# a\nnfsvers=4.2\nhard=True", "overwrite"),
        document("TrustedRootsConfig", f"name: a\ncertificates: {json.dumps(CERTIFICATE)}"),
        json.dumps({"machine": {"udev": {"rules": ['ACTION!="remove", ATTR{a/b}="1",\nRUN+="/bin/a \\"b\\""\n']}}}),
    ],
)
def test_file_that_parses_has_no_finding(tmp_path, patch):
    assert findings_of(tmp_path, patch) == []


def test_unknown_key_in_the_audit_policy_is_rejected(tmp_path):
    (error,) = findings_of(
        tmp_path, document("KubeAuditPolicyConfig", "configuration: {rules: [{level: None, user: [a]}]}")
    )
    assert error.endswith('unknown key user; fix the name (did you mean "users"?) [audit-policy]')


def test_conflicting_key_of_an_authentication_file_is_found_in_json(tmp_path):
    patch = file("/var/a/b", '{"anonymous": {"enabled": false}}') + READS % "authentication-config"
    (error,) = findings_of(tmp_path, patch, **FIELDS)
    assert error.endswith("[authentication-twice]")
