"""An empty passphrase, a plaintext secret and a private key in Git stop an update that would introduce them."""

import subprocess
from base64 import b64encode
from contextlib import nullcontext
from functools import cache
from unittest.mock import Mock

import pulumi
import pytest
import yaml
from talos_stacks.components.inputs import exposed_secrets
from talos_stacks.components.inputs.exposed_secrets import check_cluster_secrets, check_foundation_secrets

from talos_stacks import Cluster, ClusterArgs, Foundation, load_stack
from talos_stacks.engine.passphrase import PASSPHRASE
from talos_stacks.lifecycle.snapshots.settings import new_identity
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.secrets import write_secrets_yaml
from talos_stacks.migration.exposed_secrets import KeysInGit, plaintext_secrets
from talos_stacks.simulator.lab.overrides import Passphrase
from talos_stacks.state import StateIndex
from talos_stacks.state.known_findings import KnownFindings
from talos_stacks.state.resource import conceal
from tests.checkout import ROOT
from tests.components.mocked import run_program
from tests.versions import DEFAULT

STACK = {
    "name": "two",
    "versions": dict(DEFAULT),
    "network": {"nodes": "127.9.0.0/24", "interface": "eth0"},
    "platform": {"kind": "bare-metal"},
    "nodes": [{"name": "cp-1", "role": "controlplane", "address": "127.9.0.21", "installDisk": {"serial": "S1"}}],
}
LOGIN = "canary-51d2e8"
PATCH = """\
apiVersion: v1alpha1
kind: RegistryAuthConfig
name: registry.example.net
username: robot
password: {{ secret("login") }}
"""


@cache
def salt(passphrase):
    return Passphrase(passphrase).state


@cache
def secrets_yaml():
    return write_secrets_yaml(generate_secrets())


def git(folder, *arguments):
    author = ("-c", "user.name=Test", "-c", "user.email=test@example.net")
    subprocess.run(["git", *author, *arguments], cwd=folder, check=True, capture_output=True)


def keys_in_git(project):
    return KeysInGit(project).findings


@pytest.fixture
def project(tmp_path, monkeypatch):
    (tmp_path / "patches/all").mkdir(parents=True)
    (tmp_path / "patches/all/70-login.yaml.j2").write_text(PATCH)
    for name in (PASSPHRASE, f"{PASSPHRASE}_FILE"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path


@pytest.fixture
def warnings(monkeypatch):
    logged = []
    monkeypatch.setattr(pulumi.log, "warn", logged.append)
    return logged


def preview(project, *, login=None, cluster=STACK, state=None, **top):
    """Preview a new cluster, or only check one whose deployed config is ``state``."""
    config = {"talos-stacks:cluster": cluster, "talos-stacks:login": login or {"secure": "v1:a:b"}}
    (project / "Pulumi.two.yaml").write_text(yaml.safe_dump({"config": config, **top}))

    def program():
        args = ClusterArgs(cluster, folder=project)
        if state is None:
            Cluster("two", args)
        else:
            plan = args.validate()
            check_cluster_secrets(plan, KnownFindings(plan, Mock(nodes={"cp-1": Mock(text=state)}), StateIndex()), [])

    run_program(program, stack="two", preview=True, secrets={"talos-stacks:login": LOGIN})


def test_plaintext_secret_is_rejected_without_being_shown(project):
    with pytest.raises(
        pulumi.RunError, match=r"talos-stacks:login: has the secret login in plaintext; .*--secret login"
    ) as error:
        preview(project, login=LOGIN)
    assert LOGIN not in str(error.value)


@pytest.mark.parametrize(
    ("login", "stored"),
    [
        (LOGIN, f"https://robot:{LOGIN}@registry.example.net"),
        (LOGIN, b64encode(LOGIN.encode()).decode()),
        ('it\'s "a\\b" #1', 'it\'s "a\\b" #1'),
        ("short", "PASSWORD=short"),
    ],
)
def test_deployed_plaintext_value_passes_but_a_new_one_does_not(project, warnings, login, stored):
    state = yaml.safe_dump({"password": stored, "role": "os:admin"})
    preview(project, login=login, state=state)
    assert "has the secret login in plaintext" in warnings[-1]
    with pytest.raises(pulumi.RunError, match="has the secret login in plaintext"):
        preview(project, login="admin", state=state)


@pytest.mark.parametrize("source", ["variable", "file", "prompt"])
def test_empty_passphrase_stops_only_a_new_cluster(project, warnings, monkeypatch, source):
    (project / "passphrase").write_text("\n")
    variables = {"variable": {PASSPHRASE: ""}, "file": {f"{PASSPHRASE}_FILE": str(project / "passphrase")}}
    for name, value in variables.get(source, {}).items():
        monkeypatch.setenv(name, value)
    with pytest.raises(pulumi.RunError, match=r"two.yaml: the passphrase is empty.*change-secrets-provider"):
        preview(project, encryptionsalt=salt(""))
    preview(project, state="", encryptionsalt=salt(""))
    assert "change-secrets-provider" in warnings[-1]


def test_typed_passphrase_key_service_and_encrypted_secret_pass(project, warnings, monkeypatch):
    preview(project, encryptionsalt=salt("typed"))
    monkeypatch.setenv(PASSPHRASE, "")  # a pipeline sets it for all stacks
    preview(project, secretsprovider="awskms://alias/two", encryptedkey="a2V5")
    assert warnings == []


def test_imported_secrets_that_git_would_commit_stop_the_first_update(project):
    cluster = STACK | {"secrets": {"importFrom": "a/b/corp.yaml"}}
    (project / "a/b").mkdir(parents=True)
    (project / "a/b/corp.yaml").write_text(secrets_yaml())
    git(project, "init")
    with pytest.raises(pulumi.RunError, match=r"a/b/corp.yaml: has a private key.*\.gitignore"):
        preview(project, cluster=cluster)
    preview(project, cluster=cluster | {"waivers": [{"check": "key-in-git", "reason": "a test"}]}, state="")


@pytest.mark.parametrize("name", ["infra/secrets/prod/ca.key", "clusters/prod/ca.key"])
def test_key_anywhere_in_the_repository_stops_an_update_unless_head_has_it(tmp_path, warnings, name):
    project, file, key = tmp_path / "infra", tmp_path / name, generate_secrets("v1.6").k8s.key
    (project / "patches").mkdir(parents=True)
    file.parent.mkdir(parents=True)
    file.write_text(key)
    git(tmp_path, "init")

    def assert_stops():
        with pytest.raises(pulumi.RunError, match=f"{file.name}: has a private key"):
            preview(project, state="")

    assert_stops()
    git(tmp_path, "add", name)
    assert_stops()
    file.unlink()
    assert_stops()  # The index still has it.
    git(tmp_path, "commit", "--message", "Add a key")
    file.write_text(f"A comment\n{key}")
    preview(project, state="")
    assert "has a private key" in warnings[-1]
    file.write_text(generate_secrets("v1.6").k8s.key)
    assert_stops()


def test_copy_without_its_repository_can_still_repair_a_cluster(project, warnings):
    (project / ".gitignore").touch()
    (project / "ca.key").write_text(generate_secrets("v1.6").k8s.key)
    preview(project, state="")
    assert "has a private key" in warnings[-1]


def test_this_repository_has_no_private_key():
    assert keys_in_git(ROOT) == []


@pytest.mark.parametrize("is_repository", [True, False])
def test_keys_are_found_under_any_name_until_git_ignores_them(tmp_path, is_repository):
    bundle = generate_secrets("v1.6")
    files = {"corp/ca.key": bundle.k8s.key, "corp/ca.crt": bundle.k8s.crt, "corp/etcd/ca.key": bundle.k8s.key}
    for name, text in {**files, "old secrets": secrets_yaml(), ".gitignore": "/pki/\n"}.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    if is_repository:
        git(tmp_path, "init")
    assert {key.value for key in keys_in_git(tmp_path)} == {"corp/ca.key", "corp/etcd/ca.key", "old secrets"}
    if is_repository:
        git(tmp_path, "add", "old secrets")
        assert "old secrets" in {key.value for key in keys_in_git(tmp_path)}
        git(tmp_path, "rm", "--cached", "old secrets")
    (tmp_path / ".gitignore").write_text("/corp/\nold*\n")
    assert keys_in_git(tmp_path) == []
    assert (tmp_path / ".git").exists() == is_repository


def test_age_identity_is_a_key_but_a_header_in_a_manual_is_none(tmp_path):
    git(tmp_path, "init")
    (tmp_path / "key.txt").write_text(new_identity())
    (tmp_path / "README.md").write_text("It starts with -----BEGIN RSA PRIVATE KEY----- or AGE-SECRET-KEY-1.")
    assert [key.value for key in keys_in_git(tmp_path)] == ["key.txt"]


def test_any_text_that_is_named_like_a_secret_counts():
    config = {"proxmoxve:apiToken": "a", "dbPassword": {"secure": "v1:a:b"}, "useToken": "true", "tokenFile": "a"}
    assert list(plaintext_secrets("two", config, ())) == ["proxmoxve:apiToken"]


def test_tracked_key_is_found_although_it_is_ignored_unless_a_filter_encrypts_it(tmp_path):
    (tmp_path / "secrets.yaml").write_text(secrets_yaml())
    git(tmp_path, "init")
    git(tmp_path, "add", "secrets.yaml")
    (tmp_path / ".gitignore").write_text("secrets.yaml\n")
    (finding,) = keys_in_git(tmp_path)
    assert "git rm --cached" in finding.hint
    (tmp_path / ".gitattributes").write_text("secrets.yaml filter=git-crypt\n")
    assert keys_in_git(tmp_path) == []


FOUNDATION = {"name": "two", "project": "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40", "zone": "fr-par-1"}
KEYS = {"talos-stacks:scalewayAccessKey": "SCW" + "A" * 17, "talos-stacks:scalewaySecretKey": FOUNDATION["project"]}


@pytest.mark.parametrize(
    ("stored", "other", "error"),
    [(KEYS, "one", "secret scalewaySecretKey in plaintext"), ({}, "two", "foundation.name: .* both two and one")],
)
def test_new_foundation_is_checked_too(tmp_path, stored, other, error):
    (tmp_path / "patches").mkdir()
    config = {"talos-stacks:foundation": FOUNDATION}
    (tmp_path / "Pulumi.two.yaml").write_text(yaml.safe_dump({"config": config | stored}))
    original = {"talos-stacks:foundation": FOUNDATION | {"name": other}}
    (tmp_path / "Pulumi.one.yaml").write_text(yaml.safe_dump({"config": original}))
    with pytest.raises(pulumi.RunError, match=error):
        run_program(
            lambda: Foundation("two", load_stack(folder=tmp_path).foundation), config=config, secrets=KEYS, stack="two"
        )


@pytest.mark.parametrize(
    ("key", "stored", "is_deployed", "is_known"),
    [
        pytest.param("scalewaySecretKey", conceal(f'a"{LOGIN}'), True, True, id="deployed"),
        pytest.param("scalewaySecretKey", conceal("a"), True, False, id="changed"),
        pytest.param("scalewaySecretKey", conceal(f'a"{LOGIN}'), False, False, id="new stack"),
        pytest.param("smtpPassword", "", True, True, id="never stored"),
    ],
)
def test_plaintext_credential_is_an_error_if_it_is_known_to_be_new(
    project, warnings, monkeypatch, key, stored, is_deployed, is_known
):
    monkeypatch.setattr(exposed_secrets, "read_stack_file", lambda: Mock(config={key: f'a"{LOGIN}'}))
    monkeypatch.setattr(exposed_secrets, "project_folder", lambda: project)
    resources = [{"protect": True, "inputs": {"secretKey": stored}}]
    with nullcontext() if is_known else pytest.raises(pulumi.RunError, match=f"{key} in plaintext"):
        check_foundation_secrets(pulumi.Config("talos-stacks"), resources, is_deployed=is_deployed)
    assert len(warnings) == is_known
