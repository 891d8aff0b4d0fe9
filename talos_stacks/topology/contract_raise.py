"""What `talos-stacks raise-contract` writes into a stack file: its record, and the defaults that a cluster declines."""

import hashlib
from collections.abc import Collection
from typing import Literal, get_args

from talos_stacks.machinery.releases.talos_features import has_resource_documents, uses_documents, uses_uki_cmdline
from talos_stacks.machinery.releases.versions import Contract, read_contract

PartName = Literal[
    "api-server-documents",
    "controller-manager-document",
    "discovery-documents",
    "encryption-document",
    "install-document",
    "kube-proxy-document",
    "kubelet-document",
    "link-documents",
    "resolver-document",
    "scheduler-document",
]
"""The documents that a cluster can decline, to keep that part of its configs in v1alpha1 fields."""
_UkiDefault = Literal["uki-cmdline"]
_DocumentsDefault = Literal[
    "workload-isolation",
    "filesystem-trim",
    "secure-ephemeral",
    "api-server-probes",
    "encrypted-only",
    "dhcp-client-id",
    PartName,
]
_ResourcesDefault = Literal["disk-smart", "workload-resources", "kubeprism-readiness", "trustd-key-usage"]
DefaultName = Literal[_UkiDefault, _DocumentsDefault, _ResourcesDefault]


def declinable_defaults(contract: Contract, declined: Collection[str] = ()) -> tuple[str, ...]:
    """Return the defaults that a cluster with a contract can do without, if it does without ``declined``."""
    has_install_fields = not uses_documents(contract) or "install-document" in declined
    groups = (
        (_UkiDefault, uses_uki_cmdline(contract) and has_install_fields),
        (_DocumentsDefault, uses_documents(contract)),
        (_ResourcesDefault, has_resource_documents(contract)),
    )
    return tuple(name for names, applies in groups if applies for name in get_args(names))


def raise_record(cluster: str, old: Contract, new: Contract) -> str:
    """Return the record of a proven raise. Its checksum makes it useless in another stack or for another contract."""
    return f"{old}-{hashlib.sha256(f'{cluster} {old} {new}'.encode()).hexdigest()[:10]}"


def proven_since(record: str | None, cluster: str, contract: Contract) -> Contract:
    """Return the oldest contract from which a record leads to ``contract``, or that itself if the record is invalid."""
    old = read_contract((record or "").partition("-")[0])
    return old if old and record == raise_record(cluster, old, contract) else contract
