"""Validation rules for version compatibility."""

from collections.abc import Iterator

from talos_stacks.findings import Finding, Path
from talos_stacks.machinery.releases.compatibility import (
    KUBERNETES_RANGES,
    NEWEST_TALOS,
    NEXT_KUBERNETES,
    NEXT_TALOS,
    OLDEST_CONTRACT,
    OLDEST_TALOS,
    SUPPORT,
)
from talos_stacks.machinery.releases.talos_features import encrypts_in_steps
from talos_stacks.machinery.releases.versions import Version
from talos_stacks.topology.contract_raise import declinable_defaults
from talos_stacks.topology.topology import Topology

_KUBERNETES = ("versions", "kubernetes")
_SETTING = "versions.allowUntested: true"
_MANUAL = "docs/how-to/upgrade.md#run-an-untested-version"


def check_talos_version(topology: Topology) -> Iterator[Finding]:
    """Require a supported Talos version, or the next one with `versions.allowUntested`."""
    message = f"is not a supported Talos version ({OLDEST_TALOS} to {NEWEST_TALOS})"
    for path, talos in _releases(topology):
        if talos.contract < OLDEST_TALOS:
            yield Finding.at(path, talos, message, "use one of those; upgrade a running cluster with talosctl first")
        elif talos.contract not in (*SUPPORT, NEXT_TALOS):
            yield Finding.at(path, talos, message, "use one of those, or upgrade talos-stacks for a newer Talos")
        elif talos.contract == NEXT_TALOS and not topology.versions.allow_untested:
            yield Finding.at(path, talos, message, f"upgrade talos-stacks, or set {_SETTING} ({_MANUAL})")


def check_kubernetes_version(topology: Topology) -> Iterator[Finding]:
    """Require every Talos version to support the Kubernetes version."""
    kubernetes = topology.versions.kubernetes
    for talos in sorted({talos for _, talos in _releases(topology)}):
        support = KUBERNETES_RANGES.get(talos.contract)
        if support and not support.can_run(kubernetes):
            hint = f"use a version from {support.kubernetes_range}"
            if kubernetes.contract == NEXT_KUBERNETES:  # a known Talos rejects it itself
                hint += f", or upgrade to Talos {NEXT_TALOS} first, with {_SETTING} ({_MANUAL})"
            yield Finding.at(_KUBERNETES, kubernetes, f"is not supported by Talos {talos}", hint)


def check_untested_versions(topology: Topology) -> Iterator[Finding]:
    """Warn about each version that only `versions.allowUntested` permits, and about that setting if there is none."""
    if not topology.versions.allow_untested:
        return
    kubernetes, hint = topology.versions.kubernetes, f"read its release notes ({_MANUAL})"
    untested = [(path, talos) for path, talos in _releases(topology) if talos.contract == NEXT_TALOS]
    for path, talos in untested:
        message = "is untested: its etcd version is not checked, and not all of its changes are known"
        yield Finding.at(path, talos, message, hint)
    if kubernetes.contract == NEXT_KUBERNETES:
        message = "is untested: the flags, feature gates and stored resources that it removes are not checked"
        yield Finding.at(_KUBERNETES, kubernetes, message, hint)
    if not untested:
        message = f"has no effect, because no image has Talos {NEXT_TALOS}"
        yield Finding.at(("versions", "allowUntested"), True, message, "remove it")


def check_image_versions(topology: Topology) -> Iterator[Finding]:
    """Reject an image older than ``versions.talos``, which determines the features of the whole cluster."""
    oldest = topology.versions.talos
    for path, talos in _releases(topology):
        if talos < oldest:
            hint = f"set versions.talos to {talos}, and set talos to {oldest} in the other images"
            yield Finding.at(path, talos, f"is older than versions.talos ({oldest})", hint)


def _releases(topology: Topology) -> Iterator[tuple[Path, Version]]:
    """Yield every Talos version in the stack file, with its path."""
    yield ("versions", "talos"), topology.versions.talos
    for name, image in topology.images.items():
        if image.talos:
            yield ("images", name, "talos"), image.talos


def check_contract(topology: Topology) -> Iterator[Finding]:
    """Require a supported contract that is not newer than the Talos version that reads the config."""
    talos, contract = topology.versions.talos, topology.versions.contract
    if contract > NEWEST_TALOS and talos.contract == NEXT_TALOS:
        hint = f"use {NEWEST_TALOS} or an older contract; a newer Talos reads those too"
        yield Finding.at(("versions", "contract"), contract, "is unknown to talos-stacks", hint)
    elif contract > talos.contract:
        message = f"is newer than Talos {talos}, which supports contracts {OLDEST_CONTRACT} to {talos.contract}"
        hint = f"use {talos.contract}, or the older contract that the cluster was created with"
        yield Finding.at(("versions", "contract"), contract, message, hint)
    if contract < OLDEST_CONTRACT:
        hint = "use the Talos minor version that the cluster was created with"
        yield Finding.at(("versions", "contract"), contract, f"is older than {OLDEST_CONTRACT}", hint)


def check_declined_defaults(topology: Topology) -> Iterator[Finding]:
    """Reject an entry of `versions.withoutDefaults` that the contract does not have, or cannot do without."""
    contract = topology.versions.contract
    for index, name in enumerate(topology.versions.without_defaults):
        if name not in declinable_defaults(contract, topology.versions.without_defaults):
            message = f"is not a default that contract {contract} can do without"
            yield Finding.at(("versions", "withoutDefaults", index), name, message, "remove it")


def check_encryption_mode(topology: Topology) -> Iterator[Finding]:
    """Reject `encryption: reads` and `custom` before Talos 1.14, which is the first to take a list of providers."""
    mode, talos = topology.api_server.encryption, topology.versions.talos
    if mode == "custom" and not topology.versions.encryption_in_steps:
        message = f"requires Talos {encrypts_in_steps.contract}; {talos} has no KubeEtcdEncryptionConfig"
        hint = f"use Talos {encrypts_in_steps.contract} or newer on every control plane node"
        yield Finding.at(("apiServer", "encryption"), mode, message, hint)
    if mode == "reads" and not topology.versions.encryption_in_steps:
        since = encrypts_in_steps.contract
        message = f"requires Talos {since}; on {talos}, an API server with a key always encrypts with it"
        hint = (
            "use none, or switch to writes during a quiet period"
            " (docs/how-to/migrate-from-kubeadm.md#enable-encryption-at-rest)"
        )
        yield Finding.at(("apiServer", "encryption"), mode, message, hint)
