"""`talos-stacks kubeconfig`: what it adds to the user's file, and what it never takes away."""

import os
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from talos_stacks.clients.talos import Credentials
from talos_stacks.core.internal_variables import LAB_PREFIX
from talos_stacks.engine import stack_state
from talos_stacks.machinery import generate_secrets
from talos_stacks.machinery.clients import kubeconfig
from tests.cli.states import deployed_state
from tests.docs.outputs import assert_documented
from tests.projects import files_added_by_git

SECRETS = generate_secrets("v1.6")
ADMIN = kubeconfig("lab", "https://10.0.0.1:6443", SECRETS)
NAMESAKE = kubeconfig("lab", "https://10.0.0.1:6443", generate_secrets("v1.6"))
OTHER = """apiVersion: v1
kind: Config
preferences: {colors: true}
clusters: [{name: work, cluster: {server: "https://work.example.net", certificate-authority: ca.crt}}]
users: [{name: me, user: {token: "0123", auth-provider: {config: {expiry: "2027-01-01T00:00:00Z"}}}}]
contexts: [{name: work, context: {cluster: work, user: me, namespace: "no"}}]
current-context: work
"""


def deploy(monkeypatch, admin):
    deployed = replace(deployed_state(SECRETS, Credentials(b"", b"", b"")), admin_kubeconfig=admin)
    monkeypatch.setattr(stack_state, "read", lambda _: deployed)


@pytest.fixture(autouse=True)
def config(checkout, tmp_path, monkeypatch):
    """The user's kubeconfig, which does not exist yet."""
    deploy(monkeypatch, ADMIN)
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    return tmp_path / "config"


def test_secrets_of_the_config_are_not_decrypted(run, checkout, monkeypatch):
    stack_file = checkout / "Pulumi.lab.yaml"
    stack_file.write_text(f"{stack_file.read_text()}  talos-stacks:token: {{secure: abc}}\n")
    monkeypatch.setattr(stack_state, "read", read := Mock(wraps=stack_state.read))
    assert run("kubeconfig", "--stack", "lab")[0] == 0
    assert not read.call_args.args[0].may_have_secrets


def test_default_file_is_created_for_its_owner_only(run, tmp_path, monkeypatch):
    monkeypatch.delenv("KUBECONFIG")
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    path = tmp_path / "home/.kube/config"
    expected = f"admin@lab is now the current context in {path}.\nTry it with `kubectl get nodes`.\n"
    assert run("kubeconfig") == (0, expected, "")
    assert_documented("secrets-kubeconfig", expected)
    assert yaml.safe_load(path.read_text()) == yaml.safe_load(ADMIN)
    assert path.stat().st_mode & 0o777 == 0o600 and list(path.parent.iterdir()) == [path]


def test_other_contexts_stay_behind_a_symlink(run, config):
    target = config.with_name("dotfile")
    target.write_text(OTHER)
    config.symlink_to(target)
    assert run("kubeconfig")[0] == run("kubeconfig")[0] == 0
    before, added = yaml.safe_load(OTHER), yaml.safe_load(ADMIN)
    lists = {key: before[key] + added[key] for key in ("clusters", "users", "contexts")}
    assert yaml.safe_load(target.read_text()) == {**before, **lists, "current-context": "admin@lab"}
    assert config.is_symlink() and target.stat().st_mode & 0o777 == 0o600


def test_same_cluster_gets_new_credentials_and_keeps_the_users_settings(run, config):
    old = yaml.safe_load(kubeconfig("lab", "https://10.0.0.9:6443", SECRETS))
    expected = yaml.safe_load(ADMIN)
    for parsed in (old, expected):
        parsed["clusters"][0]["cluster"]["proxy-url"] = "socks5://localhost:1080"
        parsed["contexts"][0]["context"]["namespace"] = "shop"
    config.write_text(yaml.safe_dump(old))
    assert run("kubeconfig")[0] == 0
    assert yaml.safe_load(config.read_text()) == expected


@pytest.mark.parametrize(
    "existing",
    [
        NAMESAKE,
        OTHER.replace("name: me", "name: admin@lab"),
        OTHER.replace("{name: work, cluster", "{name: lab, cluster"),
        ADMIN.replace("cluster: lab", "cluster: work"),
    ],
    ids=["cluster with another CA", "user", "cluster", "context"],
)
def test_entry_of_another_cluster_is_replaced_only_with_force(existing, run, config):
    config.write_text(existing)
    code, out, err = run("kubeconfig")
    assert (code, out, config.read_text()) == (1, "", existing) and "--force" in err
    assert run("kubeconfig", "--force")[0] == 0
    merged, added = yaml.safe_load(config.read_text()), yaml.safe_load(ADMIN)
    for key in ("clusters", "users", "contexts"):
        assert [entry for entry in merged[key] if entry["name"] == added[key][0]["name"]] == added[key]


def test_entry_in_a_later_file_is_not_hidden(run, config, monkeypatch):
    later = config.with_name("later")
    later.write_text(NAMESAKE)
    monkeypatch.setenv("KUBECONFIG", os.pathsep.join(["", str(config), "missing", str(later)]))
    code, _, err = run("kubeconfig")
    assert code == 1 and f"{later} already has the cluster lab" in err and not config.exists()


@pytest.mark.parametrize(
    "text", ["context: a\ncontexts: {a: {key: hunter2}}\n", "[hunter2", "hunter2", "kind: Config\nusers: [hunter2]\n"]
)
def test_other_file_is_neither_changed_nor_quoted(text, run, config):
    config.write_text(text)
    code, _, err = run("kubeconfig", "--force")
    assert (code, config.read_text()) == (1, text) and "is not a kubeconfig" in err and "hunter2" not in err


@pytest.mark.parametrize("value", ["yes", "No", "y", "OFF", '"yes"', "007", "1.10", "1e3", "12:30", "2027-01-01"])
def test_value_whose_type_depends_on_the_reader_keeps_its_spelling(value, run, config):
    config.write_text(OTHER.replace("{colors: true}", f"{{a: &a {{colors: {value}}}, b: {{<<: *a, {value}: c}}}}"))
    assert run("kubeconfig")[0] == 0
    assert config.read_text().count(f" colors: {value}\n") == 2 and f" {value}: c\n" in config.read_text()


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        (f"```yaml\n{OTHER}```\n", "config:1: ``` is a Markdown code fence"),
        ("users:\n\t- name: hunter2\n", "line 2 is indented with a tab"),
        ("users:\n- name:\u00a0hunter2\n", "config:2: replace the U+00A0, no-break space"),
        ("users: []\nhunter2: 1\nhunter2: 2\n", "config:3: is not valid YAML"),
        ("users: []\n---\nusers: []\n", "config:3: starts a second YAML document"),
        ("users:\n- name: a\n  <<: {name: hunter2}\n", "config:3: << repeats a key"),
    ],
)
def test_rejection_names_the_line(text, cause, run, config):
    config.write_text(text)
    code, _, err = run("kubeconfig")
    assert (code, config.read_text()) == (1, text) and cause in err and "hunter2" not in err


def test_file_in_the_project_is_kept_out_of_git(run, checkout, config):
    code, out, _ = run("kubeconfig", "--out", "admin.yaml")
    assert code == 0 and "`kubectl --kubeconfig admin.yaml get nodes`" in out
    assert Path("admin.yaml").exists() and not config.exists()
    assert "admin.yaml" not in files_added_by_git(checkout)


def test_credentials_are_printed_on_request(run, config):
    assert run("kubeconfig", "--out", "-") == (0, ADMIN, "") and not config.exists()


def test_kubectl_is_suggested_inside_the_lab(run, monkeypatch):
    monkeypatch.setenv(LAB_PREFIX, "talos-stacks lab run --stack lab --")
    assert "`talos-stacks lab run --stack lab -- kubectl get nodes`" in run("kubeconfig")[1]


def test_unfinished_first_update_writes_nothing(run, config, monkeypatch):
    deploy(monkeypatch, "")
    code, _, err = run("kubeconfig")
    assert code == 1 and "run `talos-stacks up`" in err and not config.exists()
