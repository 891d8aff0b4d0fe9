"""Read and validate the machine secrets that a stack imports. Findings never contain a secret value."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from talos_stacks.findings import Finding
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.importing import ImportedSecrets, SecretsImportError, import_secrets_yaml, secrets_finding
from talos_stacks.machinery.secrets import encode_pem, write_secrets_yaml
from talos_stacks.migration.kubeadm import pki
from talos_stacks.topology import Topology
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY
from talos_stacks.utilities import limits


@dataclass(frozen=True)
class SecretsSource:
    """The result of reading `secrets.importFrom`: a secrets.yaml, a kubeadm PKI directory or a stack secret."""

    path: Path
    errors: tuple[Finding, ...] = ()
    """The errors that prevent the import."""
    warnings: tuple[Finding, ...] = ()
    missing: tuple[Finding, ...] = ()
    """Missing input. It is an error for a new cluster, but not for one whose secrets are already in the state."""
    ca_certificates: frozenset[str] = frozenset()
    """The Talos and Kubernetes CA certificates, encoded as in a machine config."""
    text: str = field(default="", repr=False)
    """The secrets.yaml for the provider. Empty if the provider can read the file at ``path`` directly."""
    kubernetes_cas: str = ""
    """The certificates of the Kubernetes CA and the aggregator CA, in PEM."""
    bundle: Bundle | None = field(default=None, repr=False)
    """The secrets that the first update imports. None for a kubeadm PKI, to which that update adds new ones."""
    kubernetes_ca: KeyPair | None = field(default=None, repr=False)
    """The Kubernetes CA with its key, from any kind of source."""
    etcd_ca: KeyPair | None = field(default=None, repr=False)
    """The etcd CA with its key, from any kind of source."""


def secrets_source(topology: Topology, folder: Path, secrets: Mapping[str, str | None]) -> SecretsSource | None:
    """Read the secrets that a stack file in ``folder`` imports. Return None if it imports none.

    ``secrets`` holds the stack's secrets by key. A value is None if it is set but unreadable without the passphrase.
    """
    source = topology.secrets.import_from
    if source is None:
        return None
    path, finding = folder / source, partial(Finding.at, ("secrets", "importFrom"), source)
    missing: tuple[Finding, ...] = ()
    try:
        missing = tuple(finding(*problem) for problem in _missing_input(source, path, secrets))
        imported = _import(source, path, secrets)
    except SecretsImportError as error:
        return SecretsSource(
            path, tuple(finding(problem.message, problem.hint) for problem in error.findings), missing=missing
        )
    except UnicodeDecodeError:
        return SecretsSource(path, (finding("is not UTF-8 text", "generate it with `talosctl gen secrets`"),))
    except OSError as error:
        file_name = "" if error.filename in (None, str(path)) else f"{Path(error.filename).name} "
        return SecretsSource(path, (finding(f"{file_name}cannot be read: {error.strerror}", limits.read_hint(error)),))
    if imported is None:
        return SecretsSource(path, missing=missing)
    warnings = tuple(finding(problem.message, problem.hint) for problem in imported.warnings)
    is_usable_directly = source != MACHINE_SECRETS_KEY and path.is_file() and not imported.is_converted
    text = "" if missing or is_usable_directly else write_secrets_yaml(imported.bundle)
    # A kubeadm PKI has no Talos CA, so a new one is generated on every read.
    cas = [imported.bundle.k8s, *([] if path.is_dir() else [imported.bundle.os])]
    encoded = frozenset(encode_pem(ca.crt) for ca in cas)
    kubernetes_cas = imported.bundle.k8s.crt + imported.bundle.k8s_aggregator.crt
    bundle = None if path.is_dir() else imported.bundle
    return SecretsSource(
        path, (), warnings, missing, encoded, text, kubernetes_cas, bundle, imported.bundle.k8s, imported.bundle.etcd
    )


def pki_files(folder: Path) -> dict[str, str]:
    """Read the files that exist in a kubeadm PKI directory, keyed by name. Raises OSError."""
    # Text outside the PEM blocks may be in any encoding.
    paths = {name: folder / name for name in pki.FILES}
    return {name: limits.read_text(path, errors="surrogateescape") for name, path in paths.items() if path.is_file()}


def _missing_input(source: str, path: Path, secrets: Mapping[str, str | None]) -> Iterator[tuple[str, str]]:
    if source == MACHINE_SECRETS_KEY:
        if MACHINE_SECRETS_KEY not in secrets:
            message = "is not a secret of this stack, but a new cluster needs it"
            hint = (
                f"set it with `talos-stacks kubeadm import` or"
                f" `talos-stacks pulumi config set --secret {source} < secrets.yaml`"
            )
            yield message, f"{hint} before the first `talos-stacks up`"
    elif not path.exists():
        yield "is missing, but a new cluster needs it", "provide it before the first `talos-stacks up`"
    elif path.is_dir() and BOOTSTRAP_TOKEN_KEY not in secrets:
        message = (
            "is a kubeadm PKI directory, so a new cluster also needs a bootstrap token in"
            f" the secret {BOOTSTRAP_TOKEN_KEY}"
        )
        yield message, f"set it with `talos-stacks pulumi config set --secret {BOOTSTRAP_TOKEN_KEY}`"


def _import(source: str, path: Path, secrets: Mapping[str, str | None]) -> ImportedSecrets | None:
    """Import the secrets, or return None if they are missing or cannot be decrypted."""
    if source == MACHINE_SECRETS_KEY:
        stored = secrets.get(MACHINE_SECRETS_KEY)
        return None if stored is None else import_secrets_yaml(stored)
    if path.is_dir():
        return pki.import_pki(pki_files(path), secrets.get(BOOTSTRAP_TOKEN_KEY))
    if not path.exists():
        return None
    if not path.is_file():  # a pipe would block, and only its first reader would get the content
        raise SecretsImportError([secrets_finding("", "is not a regular file", "save the secrets to a regular file")])
    return import_secrets_yaml(limits.read_text(path))
