"""Parse the versions in a stack file."""

from collections.abc import Callable

from talos_stacks.machinery.releases.versions import Contract, Version, read_contract, read_version
from talos_stacks.topology.model import reject


def parse_version(raw: object) -> Version:
    """Parse a release version such as ``v1.13.9``. The ``v`` is required, and numbers are rejected."""
    version = read_version(_require_string(raw, "vMAJOR.MINOR.PATCH"))
    if version is None:
        reject("is not a valid version", _format_hint(raw, read_version, "vMAJOR.MINOR.PATCH, such as v1.13.9"))
    return version


def parse_contract(raw: object) -> Contract:
    """Parse a contract such as ``v1.13``. It has no patch version, and numbers are rejected."""
    contract = read_contract(_require_string(raw, "vMAJOR.MINOR"))
    if contract is None:
        reject("is not a valid contract", _format_hint(raw, read_contract, "vMAJOR.MINOR, such as v1.13"))
    return contract


def _require_string(raw: object, form: str) -> str:
    """Return a version string. Reject the number that YAML makes of an unquoted version, where 1.10 becomes 1.1."""
    if isinstance(raw, bool | int | float):
        reject("is a number, not a version", f'use "{form}" in quotes (unquoted, 1.10 becomes 1.1)')
    if not isinstance(raw, str):
        reject("is not a valid version", f'use "{form}" in quotes')
    return raw


def _format_hint(raw: object, read: Callable[[object], object], form: str) -> str:
    """Suggest adding the ``v`` if only that is missing, and the general format otherwise."""
    return f'use "v{raw}"' if read(f"v{raw}") else f"use {form}"
