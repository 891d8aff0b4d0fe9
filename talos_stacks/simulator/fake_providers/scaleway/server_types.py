"""The Instance types, as Scaleway's API listed them for fr-par-1 in June 2026."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from talos_stacks.simulator.fake_providers.resource import ProviderError


class ServerType(NamedTuple):
    """An Instance type. ``memory`` is in GiB, and ``local`` is the most local storage that it takes, in GB."""

    cpus: int
    memory: int
    local: int = 0
    architecture: str = "x86_64"


_NAMED = {
    "DEV1-S": (2, 2, 20),
    "DEV1-M": (3, 4, 40),
    "DEV1-L": (4, 8, 80),
    "DEV1-XL": (4, 12, 120),
    "GP1-XS": (4, 16, 150),
    "GP1-S": (8, 32, 300),
    "GP1-M": (16, 64, 600),
    "GP1-L": (32, 128, 600),
    "GP1-XL": (48, 256, 600),
    "STARDUST1-S": (1, 1, 10),
    "PLAY2-PICO": (1, 2, 0),
    "PLAY2-NANO": (2, 4, 0),
    "PLAY2-MICRO": (4, 8, 0),
    "POP2-HN-3": (2, 4, 0),
    "POP2-HN-5": (4, 8, 0),
    "POP2-HN-10": (4, 8, 0),
    "PRO2-XXS": (2, 8, 0),
    "PRO2-XS": (4, 16, 0),
    "PRO2-S": (8, 32, 0),
    "PRO2-M": (16, 64, 0),
    "PRO2-L": (32, 128, 0),
}
_SERIES = (
    ("BASIC2-A", (2, 4), 16),
    ("BASIC3-X", (2, 4), 16),
    ("COMPUTE3-X", (2,), 96),
    ("MEMORY3-X", (8,), 48),
    ("POP2-", (4,), 64),
    ("POP2-HC-", (2,), 64),
    ("POP2-HM-", (8,), 64),
    ("STANDARD2-A", (4,), 64),
    ("STANDARD3-X", (4,), 64),
)
"""The types whose names give their size: the prefix, the GiB per vCPU, and the most vCPUs."""


def _architecture(name: str) -> str:
    return "arm64" if re.match(r"COPARM|AMP|\w+-A\d", name) else "x86_64"


def _series() -> Iterator[tuple[str, ServerType]]:
    for prefix, ratios, most in _SERIES:
        for cpus in (cpus for cpus in (2, 4, 8, 16, 32, 48, 64, 96) if cpus <= most):
            for name, memory in ((f"{prefix}{cpus}C-{cpus * ratio}G", cpus * ratio) for ratio in ratios):
                yield name, ServerType(cpus, memory, architecture=_architecture(name))


TYPES = {name: ServerType(*sizes) for name, sizes in _NAMED.items()} | dict(_series())
_FAMILIES = {name.partition("-")[0] for name in TYPES}


def find_type(name: str) -> ServerType | None:
    """Return a type, or None if it does not exist. One of a family that is not listed here is assumed to exist."""
    if re.fullmatch(r"[A-Z0-9]+(-[A-Z0-9]+)+", name) and name.partition("-")[0] not in _FAMILIES:
        return ServerType(4, 16, architecture=_architecture(name))
    return TYPES.get(name)


def check_type(name: str, local_size: int) -> ServerType:
    """Return a type, or raise the provider's error (``getServerType`` and ``validateLocalVolumeSizes``)."""
    server_type = find_type(name)
    if server_type is None:
        raise ProviderError(f"could not find a server type associated with {name}")
    if local_size > server_type.local:
        raise ProviderError(f"{name} total local volume size must be between 0 B and {server_type.local} GB")
    return server_type
