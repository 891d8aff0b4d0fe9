"""Generate a machine config as Talos's library does: create the base documents for a contract, then patch them."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import lru_cache

from talos_stacks.machinery.base import base_documents
from talos_stacks.machinery.contract import Contract, contract_of, generator_release
from talos_stacks.machinery.documents import Document
from talos_stacks.machinery.encryption import apply_encryption_mode
from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.fields import set_field
from talos_stacks.machinery.go_formats import parse_go_url
from talos_stacks.machinery.patches import Patch, apply_patches_shared, read_patch
from talos_stacks.machinery.releases.talos_features import LAST_V1ALPHA1_CONTRACT, can_generate
from talos_stacks.machinery.secrets import Bundle
from talos_stacks.machinery.sections import SectionedConfig, write_sections
from talos_stacks.machinery.structure import Release
from talos_stacks.machinery.values import get

MACHINE_TYPES = ("controlplane", "worker")


@dataclass(frozen=True)
class GenerateArgs:
    """The inputs for generating a machine config.

    Attributes:
        talos_version: The version contract, such as v1.13.
        runs: The Talos version that the node runs. Patches may use its fields. The default is the contract's version.
        encryption: The encryption-at-rest mode: "none", "reads" or "writes". By default, Secrets are encrypted as by
            Talos's own generator.
        tolerant: Whether to ignore a ``$patch: delete`` that matches nothing. Talos rejects it.
        lenient: Whether to drop unknown keys and values of the wrong type from patches, so that the rest of the config
            can be checked.
        kept_fields: The fields to generate as the last contract without documents does.
        omitted_kinds: The documents that would replace those fields.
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
    kept_fields: tuple[tuple[str, ...], ...] = ()
    omitted_kinds: frozenset[str] = frozenset()

    @property
    def contract(self) -> Contract:
        """The version contract. Raises ConfigError if the version is invalid."""
        return contract_of(self.talos_version)

    @property
    def release(self) -> Release:
        """The Talos library release whose rules apply when reading the patches and writing the config."""
        return generator_release(self.contract, self.runs)


def generate_configuration(args: GenerateArgs) -> str:
    """Return the machine config as YAML. Raises ConfigError for input that Talos's library would reject.

    Like the library, this function does not validate the result. Use ``validate`` for that.
    """
    return generate_sections(args).text


def generate_sections(args: GenerateArgs) -> SectionedConfig:
    """Generate a machine config in sections. Raises ConfigError for input that Talos's library would reject."""
    if args.machine_type not in MACHINE_TYPES:
        raise ConfigError(f'machine_type "{args.machine_type}" must be controlplane or worker')
    if not args.cluster_name:
        raise ConfigError("cluster_name must not be empty")
    if not can_generate(args.contract):
        raise ConfigError(
            f"contract {args.contract} is older than {can_generate.contract}, the oldest supported contract"
        )
    check_cluster_endpoint(args.cluster_endpoint)
    patches = read_patches(args.patches, args.release, lenient=args.lenient)
    try:
        documents = apply_patches_shared(
            unpatched_documents_shared(args), patches, args.release, tolerant=args.tolerant
        )
        return write_sections(documents, args.release)
    except ConfigError as error:
        raise error.under(f"cannot generate the {args.machine_type} config") from None


def read_patches(patches: Sequence[str], release: Release, *, lenient: bool = False) -> list[Patch]:
    """Parse patches as a Talos release does. Raises ConfigError with the index of the first invalid patch."""
    result = []
    for index, text in enumerate(patches):
        try:
            result.append(read_patch(text, release, lenient=lenient))
        except ConfigError as error:
            raise error.under(f"patch {index}") from None
    return result


def check_cluster_endpoint(endpoint: str) -> None:
    """Raise ConfigError unless the endpoint is an https URL with a host."""
    prefix = "cluster_endpoint is invalid"
    try:
        url = parse_go_url(endpoint)
    except ValueError as error:
        if "/" in endpoint:
            raise ConfigError(f"{prefix}: it must be {error}") from None
        raise ConfigError(f"{prefix}: it has no scheme; use https://{endpoint}") from None
    if not url.scheme:
        raise ConfigError(f"{prefix}: it has no scheme; use https://{endpoint}")
    if url.scheme != "https":
        raise ConfigError(f"{prefix}: its scheme must be https, not {url.scheme}")
    if problem := host_problem(endpoint):
        raise ConfigError(f"{prefix}: {problem}")


def host_problem(endpoint: str) -> str:
    """Return the problem with the host or port of a URL, or an empty string."""
    try:
        url = parse_go_url(endpoint)
    except ValueError as error:
        return f"it must be {error}"
    if url.host.count(":") > 2 and not ("[" in url.host and "]" in url.host):
        return "an IPv6 address must be enclosed in brackets"
    if not url.hostname:
        return "it has no host"
    if url.port and not 1 <= int(url.port) <= 65535:
        return "its port must be from 1 to 65535"
    return ""


def unpatched_documents_shared(args: GenerateArgs) -> list[Document]:
    """Return the unpatched documents. All nodes of a machine type share them, so they must not be modified."""
    return list(_shared_base(replace(args, patches=(), tolerant=False, lenient=False)))


@lru_cache(maxsize=64)
def _shared_base(args: GenerateArgs) -> Sequence[Document]:
    kubernetes, bundle = args.kubernetes_version.removeprefix("v"), args.machine_secrets
    inputs = (args.machine_type, args.cluster_name, args.cluster_endpoint, kubernetes, bundle)
    documents = [one for one in base_documents(*inputs, args.contract) if one.kind not in args.omitted_kinds]
    older = base_documents(*inputs, LAST_V1ALPHA1_CONTRACT)[0].values if args.kept_fields else {}
    for path in args.kept_fields:
        if value := get(older, *path):
            set_field(documents[0].values, path, value)
    if args.encryption and args.machine_type == "controlplane":
        return apply_encryption_mode(documents, args.encryption, bundle, args.release)
    return documents
