"""Where the provider reads the machine secrets that a new cluster imports, whatever the stack file names."""

from pathlib import Path
from typing import Any

import pulumi
import pytest

from components import machine_secrets
from talos_stacks.machinery import generate_secrets, read_secrets_yaml
from talos_stacks.machinery.secrets import write_secrets_yaml
from tests.components.mocked import requests
from tests.components.test_options import cluster
from tests.migration.kubeadm.authorities import TOKEN, pki, write


def imported(source: str, **secrets: str) -> str:
    """What the engine is told to import."""
    found: dict[str, Any] = cluster("lab") | {"secrets": {"importFrom": source}}
    return requests(found, secrets=secrets)["Secrets", "machine-secrets"].importId


def test_a_kubeadm_pki_is_read_from_memory(tmp_path: Path) -> None:
    write(files := pki(), tmp_path)
    path = imported(str(tmp_path), bootstrapToken=TOKEN)
    bundle = read_secrets_yaml(Path(path).read_text())
    assert path.startswith("/proc/") and (bundle.k8s.key, bundle.bootstrap_token) == (files["ca.key"], TOKEN)


def test_the_secret_of_the_stack_is_read_from_memory() -> None:
    kept = generate_secrets("v1.6")
    path = imported("machineSecrets", machineSecrets=write_secrets_yaml(kept))
    assert path.startswith("/proc/") and read_secrets_yaml(Path(path).read_text()) == kept


def test_a_file_that_talosctl_wrote_is_read_where_it_is(tmp_path: Path) -> None:
    file = tmp_path / "secrets.yaml"
    file.write_text(write_secrets_yaml(generate_secrets("v1.6")))
    assert imported(str(file)) == str(file)


@pytest.mark.parametrize(
    ("source", "said"),
    [
        ("machineSecrets", "machineSecrets is no secret of this stack, and a new cluster needs it; make it with"),
        ("nowhere.yaml", "nowhere.yaml is missing, and a new cluster needs it; bring it before the first `pulumi up`"),
        ("{pki}", "and a new cluster needs a bootstrap token beside it, the secret bootstrapToken; set it with"),
    ],
)
def test_what_a_new_cluster_lacks_is_refused_before_anything_is_made(tmp_path: Path, source: str, said: str) -> None:
    write(pki(), tmp_path)
    with pytest.raises(pulumi.RunError) as caught:
        imported(source.format(pki=tmp_path))
    assert str(caught.value).startswith("1 fault; nothing was changed\n") and said in str(caught.value)


def test_without_files_in_memory_nothing_secret_is_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(machine_secrets, "IN_MEMORY", False)
    write(pki(), tmp_path)
    with pytest.raises(pulumi.RunError, match="converts it on Linux: run the first `pulumi up` there"):
        imported(str(tmp_path), bootstrapToken=TOKEN)
