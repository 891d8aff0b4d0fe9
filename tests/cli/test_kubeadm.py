"""`talos-stacks kubeadm import`: what it takes, keeps and refuses, and that it shows nothing secret."""

import io
from collections.abc import Mapping
from pathlib import Path
from types import SimpleNamespace

import pytest

from talos_stacks.machinery import read_secrets_yaml
from tests.cli.conftest import Run
from tests.migration.kubeadm.authorities import TOKEN, packed, pki, write

Kept = dict[str, str]


@pytest.fixture(scope="module")
def files() -> dict[str, str]:
    return pki()


@pytest.fixture
def kept(checkout: Path, files: Mapping[str, str], monkeypatch: pytest.MonkeyPatch) -> Kept:
    """The secrets of the stack, beside a checkout with `pki` and `token`."""
    write({**{f"pki/{name}": text for name, text in files.items()}, "token": f"{TOKEN}\n"}, checkout)
    found: Kept = {}
    monkeypatch.setattr("talos_stacks.cli.backend.config", lambda _: found)
    monkeypatch.setattr("talos_stacks.cli.backend.set_secret", lambda _, key, value: found.update({key: value}))
    return found


def given(monkeypatch: pytest.MonkeyPatch, content: bytes) -> None:
    buffer = io.BytesIO(content)
    stream = SimpleNamespace(buffer=buffer, isatty=lambda: False, read=lambda: buffer.read().decode())
    monkeypatch.setattr("sys.stdin", stream)


def test_a_folder_becomes_a_secret_of_the_stack_once(kept: Kept, files: Mapping[str, str], run: Run) -> None:
    code, out, err = run("kubeadm", "import", "pki", "--token", "token")
    assert code == 0 and list(kept) == ["machineSecrets"]
    bundle = read_secrets_yaml(kept["machineSecrets"])
    assert (bundle.etcd.key, bundle.bootstrap_token) == (files["etcd/ca.key"], TOKEN)
    assert [line.partition(", until 20")[0] for line in out.splitlines()] == [
        "ca.crt: CN=kubernetes",
        "front-proxy-ca.crt: CN=kubernetes",
        "etcd/ca.crt: CN=kubernetes",
    ]
    assert "Pulumi.lab.yaml must say, below the cluster:\n  secrets: { importFrom: machineSecrets }\n" in err
    hidden = [line.split()[-1] for line in kept["machineSecrets"].splitlines() if len(line) > 40]
    assert len(hidden) > 9 and not any(value in out + err for value in (TOKEN, *hidden))
    before = dict(kept)
    assert run("kubeadm", "import", "pki", "--token", "token")[:2] == (0, out) and kept == before


def test_secrets_that_machines_may_have_are_not_replaced(kept: Kept, checkout: Path, run: Run) -> None:
    assert run("kubeadm", "import", "pki", "--token", "token")[0] == 0
    before = dict(kept)
    write(pki(), checkout / "other")
    code, out, err = run("kubeadm", "import", "other", "--token", "token")
    assert (code, out, kept) == (1, "", before)
    assert "the stack lab has other machineSecrets already; nothing was changed" in err


def test_a_control_plane_sends_its_files(
    kept: Kept, files: Mapping[str, str], run: Run, monkeypatch: pytest.MonkeyPatch
) -> None:
    whole = {f"./kubernetes/pki/{name}": text for name, text in files.items()} | {"./kubernetes/admin.conf": "x"}
    given(monkeypatch, packed(whole))
    assert run("kubeadm", "import", "-", "--token", "token")[0] == 0
    assert read_secrets_yaml(kept["machineSecrets"]).k8s.key == files["ca.key"]
    given(monkeypatch, packed(whole | {"./backup/ca.crt": "x"}))
    assert "the archive has ca.crt in two places" in run("kubeadm", "import", "-", "--token", "token")[2]
    given(monkeypatch, b"ssh: connection refused")
    assert "standard input is no whole tar archive" in run("kubeadm", "import", "-", "--token", "token")[2]


def test_the_token_comes_from_a_file_or_standard_input(kept: Kept, run: Run, monkeypatch: pytest.MonkeyPatch) -> None:
    given(monkeypatch, f"{TOKEN}\n".encode())
    assert run("kubeadm", "import", "pki", "--token", "-")[0] == 0
    code, out, err = run("kubeadm", "import", "pki", "--token", TOKEN)
    assert code == 1 and "if it was the token itself, it is in the shell's history now" in err
    assert TOKEN not in out + err
    assert "can be the files or the token, not both" in run("kubeadm", "import", "-", "--token", "-")[2]


def test_everything_wrong_is_said_and_nothing_is_kept(kept: Kept, checkout: Path, run: Run) -> None:
    (checkout / "pki/ca.key").unlink()
    (checkout / "token").write_text("ABCDEF.0123456789abcdef")
    code, out, err = run("kubeadm", "import", "pki", "--token", "token")
    assert (code, out, kept) == (1, "", {})
    first, *others = err.splitlines()
    assert first == "error: this PKI cannot be imported; nothing was changed"
    assert [line.split(" is ")[0] for line in others] == ["  ca.key", "  the bootstrap token"]
    assert "ABCDEF" not in err
    assert "nowhere is no folder" in run("kubeadm", "import", "nowhere", "--token", "token")[2]
