"""Inline manifests become readable files, and an import that succeeds passes `check`."""

import json
from pathlib import Path
from subprocess import CompletedProcess

import pytest

from talos_stacks.cli.main import main
from talos_stacks.engine import backend
from talos_stacks.engine.passphrase import PASSPHRASE
from talos_stacks.engine.stack import PulumiStack
from talos_stacks.machineconfig.kubernetes_secrets import encoded_values
from talos_stacks.migration.talos.known_secrets import KnownSecrets
from talos_stacks.migration.talos.manifest_secrets import find_secret_spans
from talos_stacks.project.secret_files import read_secret_file
from talos_stacks.simulator.lab.secret_formats import formatted_secrets
from tests.documents import document
from tests.migration.talos.clusters import ExampleCluster, OlderCluster, configurations
from tests.migration.talos.imported import import_example
from tests.projects import read_files

pytestmark = pytest.mark.slow

FILE = "patches/manifests/prod-cni.yaml"
ACCOUNT = "apiVersion: v1\nkind: ServiceAccount\nmetadata:\n  name: agent\nautomountServiceAccountToken: false\n"
CERTIFICATE = f"-----BEGIN CERTIFICATE-----\n{'J7x0Qm3Zk9Yb2Lp8Tn4Vw1Hs' * 4}\n-----END CERTIFICATE-----\n"


def kubernetes_object(kind: str, body: str) -> str:
    return f"apiVersion: v1\nkind: {kind}\nmetadata: {{name: login}}\n{body}"


SECRET = kubernetes_object("Secret", "data:\n  tls.key: hushAAAA\n")


def with_manifest(text: str) -> ExampleCluster:
    return ExampleCluster(controlplane=(document("KubeInlineManifestConfig", name="cni", manifest=text),))


def older_with_manifest(text: str, **options) -> ExampleCluster:
    patch = json.dumps({"cluster": {"inlineManifests": [{"name": "cni", "contents": text}]}})
    return OlderCluster(controlplane=(patch,), **options)


@pytest.mark.parametrize(
    "text",
    [
        ACCOUNT.rstrip(),
        f"{ACCOUNT}\n\n",
        f"{ACCOUNT}---\n{ACCOUNT}".replace("\n", "\r\n", 3),
        kubernetes_object("ConfigMap", f"data:\n  rule: '{{{{ $labels.pod }}}}'\n  ca: {json.dumps(CERTIFICATE)}\n"),
        kubernetes_object("CustomResourceDefinition", "spec: {description: 'for example, password: admin'}\n"),
        kubernetes_object("Pod", "spec: {args: [--ca-secret-name=ca, --token-file=/run/token]}\n"),
    ],
    ids=["no last newline", "blank lines", "mixed line endings", "braces and a certificate", "schema", "flags"],
)
def test_public_manifest_becomes_a_file_with_the_same_bytes(text, tmp_path):
    result = import_example(with_manifest(text), tmp_path).result
    assert (result.files[FILE], result.secrets) == (text, {})


def test_only_the_secrets_of_a_manifest_are_encrypted(tmp_path):
    hidden = [
        SECRET,
        kubernetes_object("Secret", "stringData:\n  größe: 'hush ''b'''\n  pem: |\n    hush c\n    hush d\n  e: ''\n"),
        kubernetes_object("Secret", "x: &word hush-e\nstringData: {a: *word, b: *word}\n"),
        json.dumps({"apiVersion": "v1", "kind": "List", "items": [json.loads(
            '{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "a"}, "data": {"a": "hushBBBB"}}'
        )]}) + "\n",
        kubernetes_object("Pod", "spec:\n  env:\n    - name: DB_PASSWORD\n      value: hush-f\n"),
        kubernetes_object("ConfigMap", "data:\n  url: https://me:hush@example.net\n  a: b # token: hush-g\n"),
        kubernetes_object("ConfigMap", "data: {password: '[hush', upsmon.conf: MONITOR ups 1 me hush primary}\n"),
        kubernetes_object("ConfigMap", "data: {motto: say hush-known, hush-known: a}\n"),
        "".join(f"# {line}\n" for line in SECRET.splitlines()),
    ]  # fmt: skip
    text = "---\n".join([ACCOUNT, *hidden, ACCOUNT])
    result = import_example(older_with_manifest(text), tmp_path, {"MOTTO": "hush-known"}).result
    assert "hush" not in "".join(result.files.values())
    assert result.files[FILE].count(ACCOUNT) == 2 and "  tls.key: <secret loginTlsKey>\n" in result.files[FILE]
    assert result.secrets["loginTlsKey"] == "hushAAAA"


@pytest.mark.parametrize(
    "text",
    [
        kubernetes_object("HelmRelease", "spec: {values: {extraObjects: [{kind: Secret, stringData: {db: hush}}]}}\n"),
        kubernetes_object("SecretList", "items: [{data: {db: hush}}]\n"),
        kubernetes_object("List", "items: [{kind: List, items: [{kind: Secret, data: {db: hush}}]}]\n"),
        kubernetes_object("Secret", "stringData:\n  # a: hush\n  b: c # was hush\n  # d: hush\n"),
        f"# kind: Secret\n\n# data:\n#   db: hush\n{ACCOUNT}",
        kubernetes_object("Pod", "spec: {args: [run, --token, hush, --client-secret, hush]}\n"),
        kubernetes_object("Login", "spec: {password: {value: hush}, tokens: [hush]}\n"),
        kubernetes_object("Login", "spec: {set: [{key: db.password, value: hush}]}\n"),
    ],
    ids=["embedded", "SecretList", "nested List", "earlier values", "commented out", "flags", "outer key", "pair"],
)
def test_secret_that_only_its_surroundings_give_away_is_found(text):
    spans = find_secret_spans(text, KnownSecrets({}))
    assert sum(text[span.start : span.end].count("hush") for span in spans) == text.count("hush")


def test_surroundings_of_a_secret_stay_readable():
    pod = kubernetes_object("Pod", "spec: {args: [--token-file, /run/a, --token, $(A), --secret, --verbose]}\n")
    text = f"# Source: a.yaml\n{SECRET}---\n# Source: b.yaml\n{pod}"
    assert [text[span.start : span.end] for span in find_secret_spans(text, KnownSecrets({}))] == ["hushAAAA"]


def test_secret_is_not_named_after_another_one():
    text = kubernetes_object("Login", "spec: {key: 'token=hush', value: 'token=hush'}\n")
    assert [span.words[1] for span in find_secret_spans(text, KnownSecrets({}))] == ["key", "spec"]


def test_text_without_objects_is_not_searched_as_a_manifest(tmp_path):
    assert "hush" not in "".join(import_example(with_manifest("password=hush\n"), tmp_path).result.files.values())


def test_manifest_that_the_source_encrypts_as_a_whole_stays_one_secret(tmp_path):
    result = import_example(with_manifest(ACCOUNT), tmp_path, {"cni": ACCOUNT}).result
    assert FILE not in result.files and result.secrets == {"cni": ACCOUNT}


def test_known_secret_that_spans_several_values_is_not_written(tmp_path):
    text = kubernetes_object("ConfigMap", "data: {hu: sh}\n")
    assert FILE not in import_example(with_manifest(text), tmp_path, {"pair": "hu: sh"}).result.files


def test_long_public_text_becomes_a_file(tmp_path):
    roots = CERTIFICATE * 100
    file = {"path": "/var/etc/hosts", "op": "create", "content": "10.0.0.1 a.example.net\n" * 400}
    secret_file = {"path": "/var/etc/login", "op": "create", "content": f"{file['content']}password=hush\n"}
    patches = (json.dumps({"machine": {"files": [file, secret_file]}}),)
    example = ExampleCluster(all=(*patches, document("TrustedRootsConfig", name="company", certificates=roots)))
    result = import_example(example, tmp_path).result
    assert result.files["patches/manifests/prod-var-etc-hosts.txt"] == file["content"]
    assert result.files["patches/manifests/prod-company.txt"] == roots
    assert list(result.secrets.values()) == [secret_file["content"]]


def test_rehearsal_gets_base64_for_the_data_of_a_secret(tmp_path):
    imported = import_example(with_manifest(SECRET), tmp_path)
    assert encoded_values(SECRET) == ["hushAAAA"]
    assert formatted_secrets(imported.cluster, imported.patches)["loginTlsKey"].endswith("=")


class Project:
    """A project to import into. Its secrets are appended to the stack file as text of the same length."""

    def __init__(self, folder: Path, monkeypatch) -> None:
        self.folder, self.configs = folder / "project", folder / "configs"
        self.secrets: dict[str, str] = {}
        self.folder.mkdir()
        self.configs.mkdir()
        (self.folder / "talos-stacks.json").write_text("{}")
        (self.folder / "Pulumi.yaml").write_text("name: talos-stacks\nruntime: python\n")
        monkeypatch.setattr(backend, "run_in_project", lambda *_: CompletedProcess((), 0))
        monkeypatch.setattr(backend, "create_stack", lambda _: None)
        monkeypatch.setattr(backend, "set_secret", lambda _, name, value: self.set_secret(name, value))

    def set_secret(self, name: str, value: str) -> None:
        self.secrets[name] = value
        file = self.folder / "Pulumi.prod.yaml"
        if f"talos-stacks:{name}:" not in file.read_text():
            file.write_text(f"{file.read_text()}  talos-stacks:{name}:\n    secure: {'x' * (len(value) * 4 // 3)}\n")

    def use(self, example: ExampleCluster) -> None:
        (self.configs / "cp-1.yaml").write_text(configurations(example)["cp-1"])

    def run_import(self) -> int:
        source = ["talosctl", str(self.configs), "--control-plane=cp-1=10.1.0.11"]
        return main(["import", *source, "--stack=prod", f"--out={self.folder}"])


@pytest.fixture
def project(tmp_path, monkeypatch) -> Project:
    return Project(tmp_path, monkeypatch)


@pytest.mark.parametrize("words", [10, 70_000])
def test_import_of_a_manifest_passes_check_and_can_be_repeated(project, words):
    large = kubernetes_object("ConfigMap", f"data: {{a: {'a ' * words}}}\r\n")
    project.use(older_with_manifest("---\n".join([ACCOUNT, large, SECRET])))
    assert project.run_import() == 0
    assert main(["check", "--stack=prod", f"--project={project.folder}"]) == 0
    files = read_files(project.folder)
    assert project.run_import() == 0 and read_files(project.folder) == files


@pytest.mark.parametrize(
    "text",
    [
        kubernetes_object("Secret", f"stringData: {{big: {'hush' + ' a' * 20_000}}}\n"),
        kubernetes_object("ConfigMap", "data:\n" + "".join(f"  a{n}: {'hush ' * 60}{n}\n" for n in range(120))),
        "---\n".join(SECRET.replace("login", f"login-{n}") for n in range(400)),
    ],
    ids=["one large value", "many values", "many objects"],
)
def test_large_secret_becomes_an_encrypted_file_that_a_repeated_import_keeps(project, monkeypatch, text):
    monkeypatch.setattr("talos_stacks.core.limits.CONFIG_BYTES", 30 << 10)
    project.use(with_manifest(text))
    assert project.run_import() == 0
    assert main(["check", "--stack=prod", f"--project={project.folder}"]) == 0
    files = read_files(project.folder)
    assert not any(b"hush" in content for content in files.values())
    (reference,) = (value for name, value in project.secrets.items() if name != "machineSecrets")
    value = read_secret_file(reference, project.folder)
    assert value in text and value.count("hush") == text.count("hush")
    assert project.run_import() == 0 and read_files(project.folder) == files
    assert reference in project.secrets.values()


def test_import_writes_nothing_if_the_secrets_exceed_the_size_limit(project, monkeypatch, capsys):
    monkeypatch.setattr("talos_stacks.core.limits.CONFIG_BYTES", 4 << 10)
    project.use(ExampleCluster())
    assert project.run_import() == 1 and not (project.folder / "Pulumi.prod.yaml").exists()
    error = " ".join(capsys.readouterr().err.split())
    assert "its largest values: machineSecrets" in error and "--plaintext" not in error


def test_repeated_import_fails_while_the_stack_file_has_an_oversized_secret_of_an_earlier_one(project, capsys):
    project.use(with_manifest(ACCOUNT))
    assert project.run_import() == 0
    project.set_secret("earlier", "x" * 140_000)
    assert project.run_import() == 1 and "largest values: earlier" in " ".join(capsys.readouterr().err.split())


def test_import_accounts_for_the_patches_of_the_project_that_it_writes_to(project):
    (project.folder / "patches/all").mkdir(parents=True)
    (project.folder / "patches/all/70-prod-old.yaml.j2").write_text("machine: {env: {STALE: a}}\n")
    project.use(ExampleCluster())
    assert project.run_import() == 0
    assert any(b"$patch: delete" in text and b"env" in text for text in read_files(project.folder).values())


@pytest.mark.parametrize("passphrase", [None, ""])
def test_import_without_a_passphrase_writes_nothing(project, monkeypatch, capsys, passphrase):
    monkeypatch.setattr(backend, "run_in_project", lambda *_: CompletedProcess((), 0, "me"))
    monkeypatch.setattr(backend, "pulumi_executable", Path)
    monkeypatch.setattr(PulumiStack, "backend_url", lambda _: "file:///state")
    monkeypatch.setattr(backend, "explain_other_organization", lambda _: "")
    for name in (PASSPHRASE, f"{PASSPHRASE}_FILE"):
        monkeypatch.delenv(name, raising=False)
    if passphrase is not None:
        monkeypatch.setenv(PASSPHRASE, passphrase)
    project.use(ExampleCluster())
    before = read_files(project.folder)
    assert project.run_import() == 1 and read_files(project.folder) == before
    assert "choose" in capsys.readouterr().err
