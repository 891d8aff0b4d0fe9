"""Rules for a change of the issuer or the audiences of service account tokens.

Talos derives both from the cluster endpoint. An API server rejects a token unless it accepts the token's issuer and
one of its audiences, and a kubelet renews a pod's token only as it nears its expiry.
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any

from talos_stacks.findings import Finding, Location, merge_by_node
from talos_stacks.machineconfig.checks.waivers import TOKEN_ISSUER
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.placeholder import has_placeholder
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get

from .change import StackChange

_DOCUMENT = "KubeServiceAccountConfig"
_ARGUMENTS = ("cluster", "apiServer", "extraArgs")
_ISSUER, _AUDIENCES = "service-account-issuer", "api-audiences"
_INVALID = "the service account tokens of all running pods become invalid"
_MANUAL = "docs/how-to/networking.md#change-the-endpoint"


@dataclass(frozen=True)
class _TokenSettings:
    """What an API server accepts. Its own tokens have the first issuer and all audiences."""

    endpoint: str
    issuers: tuple[str, ...]
    audiences: tuple[str, ...]

    @classmethod
    def of(cls, config: Configuration) -> "_TokenSettings":
        endpoint = str(config.find("cluster", "controlPlane", "endpoint"))
        account = next((document.values for document in config.of_kind(_DOCUMENT)), None)
        issuer = get(account, "issuer", "issuerURL") or endpoint
        arguments = config.find(*_ARGUMENTS) or {}
        issuers = _flag_values(arguments, _ISSUER) or (issuer, *(get(account, "accepted", "issuers") or ()))
        listed = [name for value in _flag_values(arguments, _AUDIENCES) for name in value.split(",") if name]
        # An empty flag makes the API server use its issuers.
        default = issuers if _AUDIENCES in arguments else get(account, "accepted", "audiences") or (issuer,)
        return cls(endpoint, issuers, tuple(listed or default))

    def rejected_part(self, signer: "_TokenSettings") -> str:
        """Return the flag by which this API server rejects another one's tokens, or "" if it accepts them."""
        if signer.issuers[0] not in self.issuers:
            return _ISSUER
        return _AUDIENCES if set(signer.audiences).isdisjoint(self.audiences) else ""


def check_tokens_stay_valid(change: StackChange) -> Iterator[Finding]:
    """Reject an endpoint, issuer or audience that invalidates the service account tokens of running pods."""
    findings = []
    for final, old, new in _compare(change):
        if not (flag := new.rejected_part(old)):
            continue
        if old.endpoint != new.endpoint and old.issuers[0] == old.endpoint:
            findings.append(_endpoint_finding(final, old.endpoint))
        else:
            part = "issuer" if flag == _ISSUER else "audiences"
            message = f"the API server no longer accepts the {part} that it uses now, so {_INVALID}"
            findings.append(_patch_finding(final, flag, message, f"keep the current {part} accepted ({_MANUAL})"))
    yield from merge_by_node(replace(finding, check=TOKEN_ISSUER) for finding in findings)


def check_new_issuer(change: StackChange) -> Iterator[Finding]:
    """Warn when API servers start to use an issuer that the others do not accept yet."""
    message = "until all control planes have changed, some API servers reject the tokens of the new issuer"
    hint = f"add the new issuer as an accepted one in a separate update first ({_MANUAL})"
    yield from merge_by_node(
        _patch_finding(final, _ISSUER, message, hint)
        for final, old, new in _compare(change)
        if len(change.topology.controlplanes) > 1 and old.rejected_part(new) and not new.rejected_part(old)
    )


def rejects_new_tokens(change: StackChange, name: str) -> bool:
    """Return whether a control plane that keeps its config would reject the tokens of those that change."""
    return any(old.rejected_part(new) for final, old, new in _compare(change) if final.node.name == name)


def _compare(change: StackChange) -> Iterator[tuple[FinalConfig, _TokenSettings, _TokenSettings]]:
    """Yield each control plane's new config and its old and new settings, unless those are secrets."""
    for old, node in change.control_planes:
        if final := change.render(node):
            new = _TokenSettings.of(final.configuration)
            if not any(map(has_placeholder, (*new.issuers, *new.audiences))):
                yield final, _TokenSettings.of(old.configuration), new


def _endpoint_finding(final: FinalConfig, old: str) -> Finding:
    if final.configuration.of_kind(_DOCUMENT):
        patch = f'a {_DOCUMENT} with issuer: {{issuerURL: "{old}"}}'
    else:
        patch = f'cluster: {{apiServer: {{extraArgs: {{{_ISSUER}: "{old}", {_AUDIENCES}: "{old}"}}}}}}'
    message = f"replaces {old} as the issuer and audience of tokens, so {_INVALID}"
    hint = f"keep the old issuer with a control plane patch: {patch} ({_MANUAL})"
    finding = Finding.at(("endpoint",), final.topology.endpoint.url, message, hint)
    return replace(finding, location=Location(path=finding.location.path, nodes=(final.node.name,)))


def _patch_finding(final: FinalConfig, flag: str, message: str, hint: str) -> Finding:
    """Return a finding at the flag or the document key that decides."""
    if final.find(*_ARGUMENTS, flag) is not None or not final.configuration.of_kind(_DOCUMENT):
        return final.finding(message, hint, path=(*_ARGUMENTS, flag))
    has_audiences = flag == _AUDIENCES and any(final.all_at("accepted", "audiences", kinds=(_DOCUMENT,)))
    path = ("accepted", "audiences") if has_audiences else ("issuer", "issuerURL")
    return final.finding(message, hint, title=_DOCUMENT, path=path)


def _flag_values(arguments: Mapping[str, Any], flag: str) -> tuple[str, ...]:
    value = arguments.get(flag) or ()
    return (value,) if isinstance(value, str) else tuple(value)
