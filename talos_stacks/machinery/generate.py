"""Generating a machine configuration as Talos's library does: base documents for a contract, then the patches."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from functools import lru_cache

from talos_stacks.machinery.base import base_documents
from talos_stacks.machinery.contract import Contract, contract_of, maker_of
from talos_stacks.machinery.documents import Document, write_documents
from talos_stacks.machinery.encryption import encrypting
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.patches import Patch, apply_patches, read_patch
from talos_stacks.machinery.secrets import Bundle
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.urls import go_url

MACHINE_TYPES = ("controlplane", "worker")


@dataclass(frozen=True)
class GenerateArgs:
    """What a configuration is made from.

    `talos_version` says the contract, such as `v1.13`. `runs` is the release that the machine runs, whose words patches
    may use; without it, the contract's.
    `encryption` is a word of `machinery.encryption.encrypting`; without it Secrets are encrypted as Talos's own
    generator has it.
    `tolerant` lets a `$patch: delete` do nothing where there is nothing to delete, which Talos refuses.
    `lenient` leaves out keys of patches that Talos does not know and values of the wrong type, for a look at all the
    rest.
    """

    cluster_name: str
    cluster_endpoint: str
    machine_type: str
    machine_secrets: Bundle
    talos_version: str = "v1.13"
    kubernetes_version: str = "1.36.0"
    patches: Sequence[str] = field(default=(), repr=False)
    runs: str = ""
    encryption: str = ""
    tolerant: bool = False
    lenient: bool = False

    @property
    def contract(self) -> Contract:
        """The contract; raises ConfigError where the version is none."""
        return contract_of(self.talos_version)

    @property
    def release(self) -> Release:
        """The release of Talos's library that reads the patches and writes the configuration."""
        return maker_of(self.contract, self.runs)


def generate_configuration(args: GenerateArgs) -> str:
    """Return the machine configuration as YAML; raise ConfigError for what Talos's library refuses.

    Like that it does not validate the result: see machinery.validate.
    """
    if args.machine_type not in MACHINE_TYPES:
        raise ConfigError(f'machine_type "{args.machine_type}" must be controlplane or worker')
    if not args.cluster_name:
        raise ConfigError("cluster_name must not be empty")
    if not args.contract.after(7):
        raise ConfigError(f"contract {args.contract} is older than v1.8, the oldest known here")
    check_cluster_endpoint(args.cluster_endpoint)
    patches = read_patches(args.patches, args.release, lenient=args.lenient)
    try:
        documents = apply_patches(base_of(args), patches, args.release, tolerant=args.tolerant)
        return write_documents(documents, args.release)
    except ConfigError as error:
        raise error.under(f"the {args.machine_type} configuration cannot be made") from None


def read_patches(patches: Sequence[str], release: Release, *, lenient: bool = False) -> list[Patch]:
    """Return patches as a release reads them; raise ConfigError saying which one is wrong."""
    result = []
    for index, text in enumerate(patches):
        try:
            result.append(read_patch(text, release, lenient=lenient))
        except ConfigError as error:
            raise error.under(f"patch {index}") from None
    return result


def check_cluster_endpoint(endpoint: str) -> None:
    """Raise ConfigError for a cluster_endpoint that is no https URL with a host."""
    what = "cluster_endpoint is invalid"
    try:
        url = go_url(endpoint)
    except ValueError as error:
        if "/" in endpoint:
            raise ConfigError(f"{what}: it must be {error}") from None
        raise ConfigError(f"{what}: it has no scheme: write https://{endpoint}") from None
    if not url.scheme:
        raise ConfigError(f"{what}: it has no scheme: write https://{endpoint}")
    if url.scheme != "https":
        raise ConfigError(f"{what}: its scheme must be https, not {url.scheme}")
    if problem := host_problem(endpoint):
        raise ConfigError(f"{what}: {problem}")


def host_problem(endpoint: str) -> str:
    """Return what is wrong with the host or port of a URL, or nothing."""
    try:
        url = go_url(endpoint)
    except ValueError as error:
        return f"it must be {error}"
    if url.host.count(":") > 2 and not ("[" in url.host and "]" in url.host):
        return "an IPv6 address in it must stand in brackets"
    if not url.hostname:
        return "it has no host"
    if url.port and not 1 <= int(url.port) <= 65535:
        return "its port must be from 1 to 65535"
    return ""


def base_of(args: GenerateArgs) -> list[Document]:
    """Return the documents before any patch, for the caller to change."""
    kubernetes = args.kubernetes_version.removeprefix("v")
    key = (args.machine_type, args.cluster_name, args.cluster_endpoint, kubernetes)
    documents = [document.copy() for document in _cached_base(*key, args.machine_secrets, args.contract)]
    if args.encryption and args.machine_type == "controlplane":
        return encrypting(documents, args.encryption, args.machine_secrets, args.release)
    return documents


@lru_cache(maxsize=64)
def _cached_base(
    machine_type: str, cluster_name: str, endpoint: str, kubernetes: str, bundle: Bundle, contract: Contract
) -> list[Document]:
    return base_documents(machine_type, cluster_name, endpoint, kubernetes, bundle, contract)
