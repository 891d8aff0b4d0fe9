"""`check` rejects what would give a secret to the readers of the repository."""

import subprocess

import pytest

from talos_stacks.engine.passphrase import PASSPHRASE
from talos_stacks.machinery import generate_secrets
from talos_stacks.simulator.lab.overrides import Passphrase

pytestmark = pytest.mark.slow


def git(folder, *arguments):
    author = ("-c", "user.name=Test", "-c", "user.email=test@example.net")
    subprocess.run(["git", *author, *arguments], cwd=folder, check=True, capture_output=True)


def test_exposed_secrets_are_errors_unless_the_deployed_revision_has_them(checkout, run, monkeypatch):
    file = checkout / "Pulumi.lab.yaml"
    text = file.read_text().replace("config:\n", "config:\n  talos-stacks:bootstrapToken: canary-90ab\n", 1)
    file.write_text(f"{text}encryptionsalt: {Passphrase('').state}\n")
    monkeypatch.setenv(PASSPHRASE, "")
    git(checkout, "init")
    git(checkout, "add", "-A")
    git(checkout, "commit", "-m", "Deploy")
    assert run("check", "--stack", "lab", "--from-rev", "HEAD")[0] == 0

    (checkout / "corp.key").write_text(generate_secrets().k8s.key)
    code, out, err = run("check", "--stack", "lab")
    assert code == 2
    assert "has the secret bootstrapToken in plaintext" in out
    assert "the passphrase is empty" in out
    assert "corp.key: has a private key" in out
    assert "canary" not in out + err
    assert run("check", "--stack", "lab", "--from-rev", "HEAD")[0] == 2

    git(checkout, "add", "-A")
    git(checkout, "commit", "-m", "Add a key")
    assert run("check", "--stack", "lab", "--from-rev", "HEAD")[0] == 0
    assert run("check", "--stack", "lab", "--from-rev", "HEAD~")[0] == 2


def test_each_secret_in_the_stack_file_is_an_error_unless_the_deployed_revision_has_its_value(checkout, run):
    file = checkout / "Pulumi.lab.yaml"
    original = file.read_text()

    def errors(**tokens):
        data = ", ".join(f"{key}: --token={token}" for key, token in tokens.items())
        file.write_text(original.replace("    nodes:\n", f"    data: {{{data}}}\n    nodes:\n"))
        out = run("check", "--stack", "lab", "--from-rev", "HEAD")[1]
        return [key for key in tokens if f"data.{key}: contains a plaintext secret" in out]

    git(checkout, "init")
    git(checkout, "add", "-A")
    git(checkout, "commit", "-m", "Deploy")
    assert errors(a="one", b="two") == ["a", "b"]
    git(checkout, "commit", "-am", "Add secrets")
    assert errors(a="one", b="changed", c="three") == ["b", "c"]
