"""The path from which the provider imports machine secrets, for each kind of source."""

import os
from pathlib import Path
from typing import Any

import pulumi
import pytest
from talos_stacks.components.state.migrations import StateReader

from talos_stacks import MachineSecrets, MachineSecretsArgs
from talos_stacks.core import tokens
from talos_stacks.machinery import generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.mocked import requests, run_program
from tests.components.options import cluster
from tests.migration.kubeadm.fake_pki import TOKEN, pki, write

pytestmark = pytest.mark.slow


def import_id(source: str, **secrets: str) -> str:
    """Return the import ID of the secrets."""
    topology: dict[str, Any] = cluster("lab") | {"secrets": {"importFrom": source}}
    return requests(topology, secrets=secrets)["Secrets", "machine-secrets"].importId


def is_in_memory(path: str) -> bool:
    return path.startswith("/proc/") if hasattr(os, "memfd_create") else Path(path).is_fifo()


def test_kubeadm_pki_is_imported_from_memory(tmp_path: Path) -> None:
    write(files := pki(), tmp_path)
    path = import_id(str(tmp_path), bootstrapToken=TOKEN)
    bundle = read_secrets_yaml(Path(path).read_text())
    assert is_in_memory(path) and (bundle.k8s.key, bundle.bootstrap_token) == (files["ca.key"], TOKEN)


def test_config_secret_is_imported_from_memory() -> None:
    bundle = generate_secrets("v1.6")
    path = import_id("machineSecrets", machineSecrets=write_secrets_yaml(bundle))
    assert is_in_memory(path) and read_secrets_yaml(Path(path).read_text()) == bundle


def test_without_memfd_every_reader_gets_the_secrets_from_a_private_pipe(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(os, "memfd_create", raising=False)
    bundle = generate_secrets("v1.6")
    path = Path(import_id("machineSecrets", machineSecrets=write_secrets_yaml(bundle)))
    (text,) = {path.read_text() for _ in range(200)}
    assert read_secrets_yaml(text) == bundle
    assert path.is_fifo() and path.parent.stat().st_mode & 0o077 == 0


def test_talosctl_secrets_file_is_imported_directly(tmp_path: Path) -> None:
    file = tmp_path / "secrets.yaml"
    file.write_text(write_secrets_yaml(generate_secrets("v1.6")))
    assert import_id(str(file)) == str(file)


@pytest.mark.parametrize(
    ("source", "message"),
    [
        ("machineSecrets", "machineSecrets is not a secret of this stack, but a new cluster needs it; set it with"),
        (
            "nowhere.yaml",
            "nowhere.yaml is missing, but a new cluster needs it; provide it before the first `talos-stacks up`",
        ),
    ],
)
def test_missing_source_is_rejected_for_new_cluster(source: str, message: str) -> None:
    with pytest.raises(pulumi.RunError) as caught:
        import_id(source)
    assert str(caught.value).startswith("1 error; nothing was changed\n") and message in str(caught.value)


@pytest.mark.parametrize(("is_stored", "has_source"), [(False, True), (True, True), (True, False)])
def test_component_alone_imports_only_until_the_state_has_secrets(is_stored, has_source, monkeypatch):
    state = [{"type": tokens.SECRETS, "outputs": {"machineSecrets": {}}}]
    monkeypatch.setattr(StateReader, "resources", state if is_stored else [])
    topology = cluster("lab") | {"secrets": {"importFrom": "machineSecrets"}}
    source = {"talos-stacks:machineSecrets": write_secrets_yaml(generate_secrets("v1.6"))}

    async def program():
        secrets = MachineSecrets("secrets", MachineSecretsArgs.from_topology(topology))
        assert await secrets.credentials.is_known() is is_stored

    request = run_program(program, secrets=source if has_source else {}, preview=True).requests["Secrets", "secrets"]
    assert bool(request.importId) is not is_stored
    assert not request.state_migrations
