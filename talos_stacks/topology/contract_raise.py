"""What `talos-stacks raise-contract` writes into a stack file: its record, and the defaults that a cluster declines."""

import hashlib
from typing import Literal, get_args

from talos_stacks.releases.talos_features import uses_documents, uses_uki_cmdline
from talos_stacks.releases.versions import Contract, read_contract

DefaultName = Literal[
    "uki-cmdline",
    "workload-isolation",
    "filesystem-trim",
    "secure-ephemeral",
    "api-server-probes",
    "encrypted-only",
    "dhcp-client-id",
]


def declinable_defaults(contract: Contract) -> tuple[str, ...]:
    """Return the defaults that a cluster with a contract can do without."""
    uki_cmdline, *of_documents = get_args(DefaultName)
    return tuple(of_documents) if uses_documents(contract) else (uki_cmdline,) if uses_uki_cmdline(contract) else ()


def raise_record(cluster: str, old: Contract, new: Contract) -> str:
    """Return the record of a proven raise. Its checksum makes it useless in another stack or for another contract."""
    return f"{old}-{hashlib.sha256(f'{cluster} {old} {new}'.encode()).hexdigest()[:10]}"


def proven_since(record: str | None, cluster: str, contract: Contract) -> Contract:
    """Return the oldest contract from which a record leads to ``contract``, or that itself if the record is invalid."""
    old = read_contract((record or "").partition("-")[0])
    return old if old and record == raise_record(cluster, old, contract) else contract
