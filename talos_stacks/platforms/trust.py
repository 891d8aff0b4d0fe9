"""Keep a change to the stack file alone from sending the platform's credential to another server."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from talos_stacks.core import tokens
from talos_stacks.findings import Finding, show
from talos_stacks.state import Resource, StateIndex, reveal
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.topology import Topology

TRUST_PLATFORM = "TALOS_STACKS_TRUST_PLATFORM"
"""The environment variable with the confirmed URLs, separated by spaces. ``insecure:URL`` confirms ``insecure`` too."""


@dataclass(frozen=True)
class PlatformApi:
    """The server that gets a platform's credential. ``insecure`` means that its certificate is not verified."""

    kind: str
    url: str
    insecure: bool

    @classmethod
    def of_topology(cls, topology: Topology) -> PlatformApi | None:
        """Return the server in the stack file, or None if the stack file cannot choose one."""
        settings = topology.platform
        location = PLATFORMS[settings.kind].api
        if location is None:
            return None
        return cls(settings.kind, getattr(settings, location.url_field), getattr(settings, "insecure", False))

    @classmethod
    def of_provider(cls, kind: str, inputs: Mapping[str, Any]) -> PlatformApi | None:
        """Return the server in a provider's inputs, or None if they name none or are encrypted."""
        location, inputs = PLATFORMS[kind].api, reveal(inputs)
        url = inputs.get(location.url_key) if location else None
        return cls(kind, url, inputs.get("insecure") in ("true", True)) if url else None


def check_platform_trust(
    topology: Topology, state: Sequence[Resource], environment: Mapping[str, str]
) -> Iterator[Finding]:
    """Reject a platform URL, or a loss of TLS verification, that neither the state nor the environment has."""
    if api := PlatformApi.of_topology(topology):
        yield from check_api_trust(api, StateIndex(state), environment)


def check_api_trust(api: PlatformApi, state: StateIndex, environment: Mapping[str, str]) -> Iterator[Finding]:
    """Reject a server that neither the state nor the environment has. Before the first update, any server passes."""
    location, provider = PLATFORMS[api.kind].api, PLATFORMS[api.kind].provider
    if location is None or provider is None:
        return
    deployed = [_entry(known.url, insecure=known.insecure) for known in _deployed_apis(api.kind, state)]
    if not deployed and not _is_on_another_platform(state, provider.package):
        return
    trusted = {*deployed, *confirmations(environment)}
    needed = _entry(api.url, insecure=api.insecure)
    if needed in trusted or _entry(api.url, insecure=True) in trusted:
        return
    hint = confirmation_hint(needed)
    if _entry(api.url, insecure=False) in trusted:
        message = "would send the platform's credential to a server that is not verified"
        yield Finding.at(("platform", "insecure"), api.insecure, message, hint)
    else:
        previous = show(deployed[0]) if deployed else "another platform"
        message = f"would receive the platform's credential, but the state has {previous}"
        yield Finding.at(("platform", location.url_key), api.url, message, hint)


def confirmations(environment: Mapping[str, str]) -> set[str]:
    return {entry.rstrip("/") for entry in environment.get(TRUST_PLATFORM, "").split()}


def confirmation_hint(entry: str) -> str:
    return (
        f"restore it, or confirm it with {TRUST_PLATFORM}={shlex.quote(entry)} in the environment until the next `up`"
    )


def with_deployed_api(topology: Topology, state: StateIndex) -> Topology:
    """Return a copy with the URL and the TLS setting in the state, for a command that reads, repairs or destroys."""
    location = PLATFORMS[topology.platform.kind].api
    deployed = _deployed_apis(topology.platform.kind, state)
    if location is None or not deployed:
        return topology
    settings = topology.platform.model_copy(
        update={location.url_field: deployed[0].url, "insecure": deployed[0].insecure}
    )
    return topology.model_copy(update={"platform": settings})


def _deployed_apis(kind: str, state: StateIndex) -> list[PlatformApi]:
    """Return the servers of the platform's providers. The first is that of the cluster's own resources."""
    provider = PLATFORMS[kind].provider
    if provider is None:
        return []
    in_use = {item.provider for item in state.cluster if item.exists}
    providers = [item for item in state if item.type == tokens.PROVIDER_PREFIX + provider.package]
    providers.sort(key=lambda item: f"{item.urn}::{item.id}" not in in_use)
    return [api for item in providers if (api := PlatformApi.of_provider(kind, item.inputs))]


def _entry(url: str, *, insecure: bool) -> str:
    return f"{'insecure:' if insecure else ''}{url.rstrip('/')}"


def _is_on_another_platform(state: StateIndex, package: str) -> bool:
    is_deployed = state.recorded(tokens.MEMBERSHIP) or state.recorded(tokens.FOUNDATION)
    return bool(is_deployed) and not state.of_package(package)
