"""Version contracts and releases: what `talos_version` and a machine's release mean to generation and reading."""

import re

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.structure.notation import Release
from talos_stacks.versions import Contract

# The newest release whose rules are known: what reads a configuration where nobody says what its machine runs.
NEWEST: Release = (1, 14, 1)
_OLDEST: Release = (1, 0, 0)


def contract_of(version: str) -> Contract:
    """Return the contract of a version such as `v1.13.9`, `1.13` or `v1.13`; raise ConfigError for anything else."""
    match = re.match(r"([0-9]+)\.([0-9]+)(?:$|\.)", version.removeprefix("v"))
    if match is None:
        raise ConfigError(f'"{version}" is not a Talos version: write it as v1.13.9')
    return Contract(int(match[1]), int(match[2]))


def release_of(version: str) -> Release:
    """Return the release of a version; without a patch number the newest of its minor release is meant."""
    contract = contract_of(version)
    patch = re.match(r"[0-9]+\.[0-9]+\.([0-9]+)", version.removeprefix("v"))
    return contract.major, contract.minor, int(patch[1]) if patch else 999


def maker_of(contract: Contract, runs: str) -> Release:
    """Return the release of Talos's library whose rules make a configuration: which patches it reads, what it writes.

    It is what the machine runs, and nothing older than the contract or than 1.13: so it stays the same text when a
    machine of 1.12 becomes one of 1.13.
    """
    return max(NEWEST if contract.after(13) else (1, 13, 9), release_of(runs) if runs else _OLDEST)
