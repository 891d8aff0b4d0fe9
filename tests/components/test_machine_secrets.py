"""The path from which the provider imports machine secrets, for each kind of source."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from talos_stacks.components import machine_secrets
from talos_stacks.machinery import generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.mocked import requests
from tests.components.options import cluster
from tests.migration.kubeadm.fake_pki import TOKEN, pki, write


def import_id(source: str, **secrets: str) -> str:
    """Return the import ID of the secrets."""
    topology: dict[str, Any] = cluster("lab") | {"secrets": {"importFrom": source}}
    return requests(topology, secrets=secrets)["Secrets", "machine-secrets"].importId


def test_kubeadm_pki_is_imported_from_memory(tmp_path: Path) -> None:
    write(files := pki(), tmp_path)
    path = import_id(str(tmp_path), bootstrapToken=TOKEN)
    bundle = read_secrets_yaml(Path(path).read_text())
    assert path.startswith("/proc/") and (bundle.k8s.key, bundle.bootstrap_token) == (files["ca.key"], TOKEN)


def test_config_secret_is_imported_from_memory() -> None:
    bundle = generate_secrets("v1.6")
    path = import_id("machineSecrets", machineSecrets=write_secrets_yaml(bundle))
    assert path.startswith("/proc/") and read_secrets_yaml(Path(path).read_text()) == bundle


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
            "nowhere.yaml is missing, but a new cluster needs it; provide it before the first `pulumi up`",
        ),
        ("{pki}", "so a new cluster also needs a bootstrap token in the secret bootstrapToken; set it with"),
    ],
)
def test_missing_source_is_rejected_for_new_cluster(tmp_path: Path, source: str, message: str) -> None:
    write(pki(), tmp_path)
    with pytest.raises(pulumi.RunError) as caught:
        import_id(source.format(pki=tmp_path))
    assert str(caught.value).startswith("1 error; nothing was changed\n") and message in str(caught.value)


def test_conversion_is_rejected_without_in_memory_files(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_secrets, "IN_MEMORY", False)
    write(pki(), tmp_path)
    with pytest.raises(pulumi.RunError, match="works only on Linux; run the first `pulumi up` on Linux"):
        import_id(str(tmp_path), bootstrapToken=TOKEN)
