"""Read and validate the machine secrets that a stack imports. Findings never contain a secret value."""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path

from talos_stacks.core import limits
from talos_stacks.findings import NOTHING, Finding
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.importing import ImportedSecrets, SecretsImportError, import_secrets_yaml
from talos_stacks.machinery.secrets import encode_pem, write_secrets_yaml
from talos_stacks.migration.kubeadm import pki
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.secret_names import BOOTSTRAP_TOKEN_KEY
from talos_stacks.topology.settings import MACHINE_SECRETS_KEY

Locate = Callable[[str, str], Finding]
"""Makes a finding at the source's key from a message and a hint."""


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
    is_pki: bool = False
    """Whether the source is a kubeadm PKI. It has no Talos CA, so no Talos node can run with these secrets yet."""


def secrets_source(topology: Topology, folder: Path, secrets: Mapping[str, str | None]) -> SecretsSource | None:
    """Read the secrets that a stack file in ``folder`` imports. Return None if it imports none.

    ``secrets`` holds the stack's secrets by key. A value is None if it is set but unreadable without the passphrase.
    """
    name = topology.secrets.import_from
    if name is None:
        return None
    path, finding = folder / name, partial(Finding.at, ("secrets", "importFrom"), name)
    try:
        source = _read(name, path, secrets, finding)
    except UnicodeDecodeError:
        return SecretsSource(path, (finding("is not UTF-8 text", "generate it with `talosctl gen secrets`"),))
    except OSError as error:
        file_name = "" if error.filename in (None, str(path)) else f"{Path(error.filename).name} "
        return SecretsSource(path, (finding(f"{file_name}cannot be read: {error.strerror}", limits.read_hint(error)),))
    if source.is_pki and topology.kubeadm and BOOTSTRAP_TOKEN_KEY not in secrets:
        message = f"is a kubeadm PKI, so a migration also needs a bootstrap token in the secret {BOOTSTRAP_TOKEN_KEY}"
        hint = f"set it with `talos-stacks pulumi config set --secret {BOOTSTRAP_TOKEN_KEY}`"
        return replace(source, missing=(finding(message, hint),), text="")
    return source


def pki_source(path: Path, files: Mapping[str, str], token: str | None, finding: Locate) -> SecretsSource:
    """Validate the files of a kubeadm PKI. Each call generates another Talos CA, and a token if none is given."""
    source = _validate(path, partial(pki.import_pki, files, token), finding, is_file=False)
    kubernetes_ca = [source.kubernetes_ca] if source.kubernetes_ca else []
    certificates = frozenset(encode_pem(ca.crt) for ca in kubernetes_ca)
    return replace(source, bundle=None, ca_certificates=certificates, is_pki=True)


def pki_files(folder: Path) -> dict[str, str]:
    """Read the files that exist in a kubeadm PKI directory, keyed by name. Raises OSError."""
    # Text outside the PEM blocks may be in any encoding.
    paths = {name: folder / name for name in pki.FILES}
    return {name: limits.read_text(path, errors="surrogateescape") for name, path in paths.items() if path.is_file()}


def _read(name: str, path: Path, secrets: Mapping[str, str | None], finding: Locate) -> SecretsSource:
    token = secrets.get(BOOTSTRAP_TOKEN_KEY)
    if name == MACHINE_SECRETS_KEY:
        if name not in secrets:
            hint = (
                f"set it with `talos-stacks kubeadm import` or `talos-stacks pulumi config set --secret {name} <"
                " secrets.yaml` before the first `talos-stacks up`"
            )
            missing = finding("is not a secret of this stack, but a new cluster needs it", hint)
            return SecretsSource(path, missing=(missing,))
        if (stored := secrets[name]) is None:
            return SecretsSource(path)
        if files := pki.unpack(stored):
            return pki_source(path, files, token, finding)
        return _validate(path, partial(import_secrets_yaml, stored), finding, is_file=False)
    if path.is_dir():
        return pki_source(path, pki_files(path), token, finding)
    if not path.exists():
        missing = finding("is missing, but a new cluster needs it", "provide it before the first `talos-stacks up`")
        return SecretsSource(path, missing=(missing,))
    if not path.is_file():  # a pipe would block, and only its first reader would get the content
        return SecretsSource(path, (finding("is not a regular file", "save the secrets to a regular file"),))
    return _validate(path, partial(import_secrets_yaml, limits.read_text(path)), finding, is_file=True)


def _validate(path: Path, load: Callable[[], ImportedSecrets], finding: Locate, *, is_file: bool) -> SecretsSource:
    """``is_file`` says that ``path`` is a secrets.yaml, which the provider can read unless it needs a conversion."""
    try:
        imported = load()
    except SecretsImportError as error:
        return SecretsSource(path, tuple(finding(problem.message, problem.hint) for problem in error.findings))
    bundle = imported.bundle
    return SecretsSource(
        path,
        warnings=tuple(finding(problem.message, problem.hint) for problem in imported.warnings),
        ca_certificates=frozenset(encode_pem(ca.crt) for ca in (bundle.k8s, bundle.os)),
        text="" if is_file and not imported.is_converted else write_secrets_yaml(bundle),
        kubernetes_cas=bundle.k8s.crt + bundle.k8s_aggregator.crt,
        bundle=bundle,
        kubernetes_ca=bundle.k8s,
        etcd_ca=bundle.etcd,
    )


def check_rebuildable(topology: Topology) -> Iterator[Finding]:
    """Yield what the stack file needs before an import, so that nothing is created a second time."""
    if topology.migration:
        hint = "remove it, and the nodes that do not run Talos yet, until the state is rebuilt"
        yield Finding.at(("kubeadm",), NOTHING, "would continue the migration", hint)
    yield from PLATFORMS[topology.platform.kind].import_obstacles(topology)


def as_import(topology: Topology) -> Topology:
    """Return the topology that imports its secrets and its VMs, and restores no snapshot."""
    secrets = topology.secrets.model_copy(update={"generate": False, "import_from": MACHINE_SECRETS_KEY})
    imported = topology.with_each_node(lambda node: node.as_imported())
    return imported.model_copy(update={"secrets": secrets, "bootstrap_given": None})
