"""Versions that go together."""

from collections.abc import Iterator

from talos_stacks.compatibility import ENCRYPTION_IN_STEPS, NEWEST_TALOS, OLDEST_CONTRACT, OLDEST_TALOS, SUPPORT
from talos_stacks.findings import Finding, Path
from talos_stacks.topology.topology import Topology
from talos_stacks.versions import Version


def talos_is_supported(topology: Topology) -> Iterator[Finding]:
    """Each Talos version is one whose limits are known here."""
    for place, talos in _releases(topology):
        if talos.contract not in SUPPORT:
            message = f"is not a Talos version this program knows ({OLDEST_TALOS} to {NEWEST_TALOS})"
            yield Finding.at(place, talos, message, "choose one of those, or extend talos_stacks/compatibility.py")


def kubernetes_is_supported(topology: Topology) -> Iterator[Finding]:
    """The Kubernetes version is one that each Talos version supports."""
    kubernetes = topology.versions.kubernetes
    for talos in sorted({talos for _, talos in _releases(topology)}):
        support = SUPPORT.get(talos.contract)
        if support and not support.kubernetes_from <= kubernetes.contract <= support.kubernetes_to:
            allowed = f"{support.kubernetes_from} to {support.kubernetes_to}"
            message = f"does not run on Talos {talos}, which supports Kubernetes {allowed}"
            yield Finding.at(("versions", "kubernetes"), kubernetes, message, f"choose a version from {allowed}")


def images_are_not_behind(topology: Topology) -> Iterator[Finding]:
    """What a whole cluster can do follows from versions.talos, so no machine runs an older one."""
    oldest = topology.versions.talos
    for place, talos in _releases(topology):
        if talos < oldest:
            cure = f"write {talos} there, and {oldest} in the other images"
            yield Finding.at(place, talos, f"is older than versions.talos, which is {oldest}", cure)


def _releases(topology: Topology) -> Iterator[tuple[Path, Version]]:
    """Every Talos version with its place."""
    yield ("versions", "talos"), topology.versions.talos
    for name, image in topology.images.items():
        if image.talos:
            yield ("images", name, "talos"), image.talos


def contract_is_not_ahead(topology: Topology) -> Iterator[Finding]:
    """The configuration is not written for a newer Talos than the one that reads it."""
    talos, contract = topology.versions.talos, topology.versions.contract
    if contract > talos.contract:
        message = f"is ahead of Talos {talos}, which takes contracts {OLDEST_CONTRACT} to {talos.contract}"
        cure = f"write {talos.contract} or, in a cluster that was created with an older one, that"
        yield Finding.at(("versions", "contract"), contract, message, cure)
    if contract < OLDEST_CONTRACT:
        cure = "write the Talos minor version the cluster was created with"
        yield Finding.at(("versions", "contract"), contract, f"is older than {OLDEST_CONTRACT}", cure)


def encryption_has_its_steps(topology: Topology) -> Iterator[Finding]:
    """Before Talos 1.14 an API server that has a key writes with it."""
    how, talos = topology.api_server.encryption, topology.versions.talos
    if how == "reads" and not topology.versions.encryption_in_steps:
        message = (
            f"needs Talos {ENCRYPTION_IN_STEPS}, and this is {talos}, whose API servers write with every key they have"
        )
        cure = "write none; or writes, in a quiet time (docs/kubeadm.md, Encryption at rest)"
        yield Finding.at(("apiServer", "encryption"), how, message, cure)
