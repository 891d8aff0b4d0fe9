"""Which uses of a secret `talos-stacks take` accepts from a pull request."""

import pytest
import yaml

from talos_stacks.cli.main import main
from talos_stacks.machineconfig.placeholder import placeholder
from talos_stacks.topology.platforms import PLATFORMS
from tests.pipelines.gitlab import clone, commit
from tests.pipelines.pull_request import changed, propose, take
from tests.projects import write_files
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

FILE, PATCH = "Pulumi.prod.yaml", "patches/all/70-new.yaml.j2"
NODE = {"name": "cp-1", "role": "controlplane", "address": "192.0.2.11", "installDisk": {"serial": "S1"}}
WORKER = {**NODE, "name": "w-1", "role": "worker", "address": "192.0.2.12"}
BMC = {"url": "https://192.0.2.212", "passwordSecret": "rackPassword"}
CREDENTIALS = (
    *(name for platform in PLATFORMS.values() for name in platform.secrets),
    *("snapshotIdentity", "machineSecrets", "recoveredSecrets", "bootstrapToken", "bmcPassword", "rackPassword"),
)


def stack(**keys):
    cluster = {
        "name": "prod",
        "versions": dict(DEFAULT),
        "secrets": {"generate": True},
        "network": {"nodes": "192.0.2.0/24", "gateway": "192.0.2.1", "interface": "eth0"},
        "platform": {"kind": "bare-metal"},
        "nodes": [NODE, {**WORKER, "bmc": BMC}],
    }
    return yaml.safe_dump({"config": {"talos-stacks:cluster": cluster | keys}}).encode()


def variable(expression, name="A"):
    return f"apiVersion: v1alpha1\nkind: EnvironmentConfig\nvariables:\n  {name}: {expression}\n".encode()


@pytest.fixture
def project(tmp_path):
    files = {FILE: stack(), "Pulumi.yaml": b"name: talos-stacks\nruntime: python\n", "talos-stacks.json": b"{}"}
    folder = write_files(tmp_path / "project", {**files, "patches/all/60-old.yaml": variable("a", "OLD")})
    clone(folder)
    return folder


def test_every_credential_of_the_program_is_rejected_and_the_checkout_is_restored(project, capsys):
    (project / "patches/all/60-old.yaml").unlink()
    lines = "".join(f'  V{index}: {{{{ secret("{name}") | flow }}}}\n' for index, name in enumerate(CREDENTIALS))
    propose(project, {PATCH: variable("a") + lines.encode(), FILE: stack(nodes=[NODE])})
    assert take(project) == 2 and changed(project) == []
    assert [line.partition(", a credential")[0] for line in capsys.readouterr().out.splitlines()] == [
        f"{PATCH}:{line}: a pull request cannot read {name}" for line, name in enumerate(CREDENTIALS, 5)
    ]


@pytest.mark.parametrize(
    "files",
    [
        {PATCH: variable('{{ secret("snapshot" ~ "Identity") }}')},
        {PATCH: b"{% set include = secret %}" + variable('{{ include("snapshotIdentity") }}')},
        {PATCH: b'{% set value = secret("snapshotIdentity") %}' + variable("a")},
        {PATCH: variable("{{ secret(cluster.data.a) }}"), FILE: stack(data={"a": "snapshotIdentity"})},
        {FILE: stack(nodes=[{**NODE, "diskEncryption": {"nodeID": True, "passphrase": "snapshotIdentity"}}])},
        {
            "patches/manifests/a/a.yaml.j2": b"apiVersion: v1\nkind: Secret\nmetadata: {name: a}\n"
            b'stringData: {a: {{ secret("snapshotIdentity") | flow }}}\n',
            FILE: stack(manifests={"folders": ["a"]}),
        },
        {
            "patches/manifests/a/a.yaml.j2": b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\n"
            b'data: {a: {{ secret("snapshotIdentity") | flow }}}\n',
            FILE: stack(manifests={"folders": ["a"], "bootstrapOnly": ["a"]}),
        },
    ],
    ids=["computed", "renamed-function", "not-written", "from-data", "stack-key", "manifest", "bootstrap-only"],
)
def test_credential_is_rejected_however_it_is_named(project, files, capsys):
    propose(project, files)
    assert take(project) == 2 and changed(project) == []
    assert "a pull request cannot read snapshotIdentity" in capsys.readouterr().out


SECRET = '{{ secret("password") }}'
ACCEPTED = {
    "variable": variable('{{ secret("password") | flow }}').decode(),
    "part-of-variable": f"machine: {{env: {{A: 'user:{SECRET}'}}}}",
    "registry": f"kind: RegistryAuthConfig\nname: a\nusername: {SECRET}\npassword: {SECRET}",
    "extension": f"kind: ExtensionServiceConfig\nname: a\nenvironment: ['A={SECRET}']",
    "manifest": f"kind: KubeInlineManifestConfig\nname: a\nmanifest: 'a: {SECRET}'",
    "manifest-field": f"cluster: {{inlineManifests: [{{name: a, contents: 'a: {SECRET}'}}]}}",
}
REVIEWED = {
    "selector": f'kind: UserVolumeConfig\nname: a\nprovisioning: {{diskSelector: {{match: \'"{SECRET}" < "m"\'}}}}',
    "disk": f"machine: {{install: {{diskSelector: {{serial: {SECRET} }}}}}}",
    "key": variable("a", SECRET).decode(),
    "name": f"kind: RegistryAuthConfig\nname: {SECRET}",
    "merged-name": f"kind: RegistryAuthConfig\npassword: &a {SECRET}\n<<: {{name: *a}}",
    "json-patch": f"- {{op: add, path: /machine/install, value: {{password: {SECRET} }}}}",
    "copy": f"# {SECRET}\n- {{op: copy, from: /machine/env/A, path: /machine/install/disk}}",
}


@pytest.mark.parametrize("name", [*ACCEPTED, *REVIEWED])
def test_other_secret_needs_review_outside_the_fields_for_secrets(project, name, capsys):
    propose(project, {PATCH: (ACCEPTED | REVIEWED)[name].encode()})
    if name in ACCEPTED:
        assert take(project) == 0 and changed(project) == [f"?? {PATCH}"]
    else:
        assert take(project) == 2 and changed(project) == []
        assert "needs review before a preview" in capsys.readouterr().out


@pytest.mark.parametrize(("name", "code"), [("A", 0), ("B", 2)], ids=["same-field", "other-field"])
def test_use_on_the_target_branch_works_with_a_warning_but_cannot_be_copied(project, name, code, capsys):
    commit(write_files(project, {PATCH: variable('{{ secret("snapshotIdentity") }}')}))
    main(["check", "--project", str(project), "--stack", "prod", "--without-secrets"])
    assert f"{PATCH}: gives the cluster snapshotIdentity" in " ".join("".join(capsys.readouterr()).split())
    propose(project, {PATCH: variable('{{ secret("snapshotIdentity") }}', name) + b"  C: c\n"})
    assert take(project) == code


def test_template_with_a_secret_needs_review_if_a_stack_cannot_be_rendered(project, capsys):
    commit(write_files(project, {"Pulumi.code.yaml": b"config: {}\n"}))
    forged = variable(placeholder("snapshotIdentity"), "B")
    propose(project, {PATCH: variable('{{ secret("password") }}'), "patches/all/71-plain.yaml.j2": forged})
    assert take(project) == 2 and changed(project) == []
    (line,) = capsys.readouterr().out.splitlines()
    assert line.startswith(f"{PATCH}: may read a secret, and needs review before a preview because code has no")
