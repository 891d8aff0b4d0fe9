"""Keep a change to the stack file alone from sending the platform's credential to another server."""

import shlex
from collections.abc import Iterator, Mapping, Sequence

from talos_stacks.findings import Finding, show
from talos_stacks.pulumi_state import Resource, StateIndex, reveal, tokens
from talos_stacks.topology.platforms import PLATFORMS
from talos_stacks.topology.topology import Topology

TRUST_PLATFORM = "TALOS_STACKS_TRUST_PLATFORM"
"""The environment variable with the confirmed URLs, separated by spaces. ``insecure:URL`` confirms ``insecure`` too."""


def check_platform_trust(
    topology: Topology, state: Sequence[Resource], environment: Mapping[str, str]
) -> Iterator[Finding]:
    """Reject a platform URL, or a loss of TLS verification, that neither the state nor the environment has."""
    kind = PLATFORMS[topology.platform.kind]
    api, provider = kind.api, kind.provider
    if api is None or provider is None:
        return
    url, insecure = getattr(topology.platform, api.url_field), getattr(topology.platform, "insecure", False)
    index = StateIndex(state)
    providers = (reveal(item.inputs) for item in index if item.type == tokens.PROVIDER_PREFIX + provider.package)
    deployed = [
        _entry(inputs[api.url_key], insecure=inputs.get("insecure") in ("true", True))
        for inputs in providers
        if inputs.get(api.url_key)
    ]
    if not deployed and not _is_on_another_platform(index, provider.package):
        return
    trusted = {*deployed, *(entry.rstrip("/") for entry in environment.get(TRUST_PLATFORM, "").split())}
    needed = _entry(url, insecure=insecure)
    if needed in trusted or _entry(url, insecure=True) in trusted:
        return
    hint = (
        f"restore it, or confirm it with {TRUST_PLATFORM}={shlex.quote(needed)} in the environment until the next `up`"
    )
    if _entry(url, insecure=False) in trusted:
        message = "would send the platform's credential to a server that is not verified"
        yield Finding.at(("platform", "insecure"), insecure, message, hint)
    else:
        previous = show(deployed[0]) if deployed else "another platform"
        message = f"would receive the platform's credential, but the state has {previous}"
        yield Finding.at(("platform", api.url_key), url, message, hint)


def _entry(url: str, *, insecure: bool) -> str:
    return f"{'insecure:' if insecure else ''}{url.rstrip('/')}"


def _is_on_another_platform(state: StateIndex, package: str) -> bool:
    return bool(state.recorded(tokens.MEMBERSHIP)) and not state.of_package(package)
