"""Name a provider's resource types as the platform's users know them."""

POOL = "PoolLegacy"
_NOUNS = {"VmLegacy": "VM", POOL: "resource pool", "File": "boot image"}
"""The types of the Proxmox VE provider. The other providers use their platforms' own terms."""


def describe_kind(kind: str) -> str:
    """Return the noun for the last part of a type token."""
    return _NOUNS.get(kind, kind)
