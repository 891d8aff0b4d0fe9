"""Parse Talos versions into version contracts and releases, which select the rules for generating and parsing."""

import re
from functools import lru_cache

from talos_stacks.machinery.errors import ConfigError
from talos_stacks.machinery.releases.compatibility import LIBRARIES, NEWEST_TALOS, OLDEST_GENERATOR
from talos_stacks.machinery.releases.versions import Contract, Release


@lru_cache(maxsize=64)
def contract_of(version: str) -> Contract:
    """Return the contract of a version such as v1.13.9, 1.13 or v1.13. Raises ConfigError for an invalid version."""
    match = re.match(r"([0-9]+)\.([0-9]+)(?:$|\.)", version.removeprefix("v"))
    if match is None:
        raise ConfigError(f'"{version}" is not a Talos version; use a format such as v1.13.9')
    return Contract(int(match[1]), int(match[2]))


@lru_cache(maxsize=64)
def release_of(version: str) -> Release:
    """Return the release of a version. A version without a patch number means the newest patch release."""
    contract = contract_of(version)
    patch = re.match(r"[0-9]+\.[0-9]+\.([0-9]+)", version.removeprefix("v"))
    return contract.major, contract.minor, int(patch[1]) if patch else 999


DEFAULT_RELEASE = release_of(str(LIBRARIES[NEWEST_TALOS]))
"""The newest release whose rules are implemented. It applies when a node's Talos version is not given."""


@lru_cache(maxsize=64)
def generator_release(contract: Contract, runs: str) -> Release:
    """Return the Talos library release whose rules apply when reading patches and writing the config.

    This is the release that the node runs, but no older than the contract or than 1.13. The generated config therefore
    does not change when a node is upgraded from 1.12 to 1.13.
    """
    library = LIBRARIES.get(max(contract, OLDEST_GENERATOR), LIBRARIES[NEWEST_TALOS])
    return max(release_of(str(library)), release_of(runs or str(library)))
