"""The issuers and audiences of the service account tokens that an API server signs and accepts."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from talos_stacks.machinery import Configuration
from talos_stacks.machinery.values import get

SERVICE_ACCOUNT_KIND = "KubeServiceAccountConfig"
API_SERVER_ARGUMENTS = ("cluster", "apiServer", "extraArgs")
ISSUER_FLAG = "service-account-issuer"
AUDIENCES_FLAG = "api-audiences"


@dataclass(frozen=True)
class TokenSettings:
    """What an API server accepts. Its own tokens have the first issuer and all audiences."""

    endpoint: str
    issuers: tuple[str, ...]
    audiences: tuple[str, ...]

    @classmethod
    def of(cls, config: Configuration) -> TokenSettings:
        """Read the config of a control plane node."""
        endpoint = str(config.find("cluster", "controlPlane", "endpoint"))
        account = next((document.values for document in config.of_kind(SERVICE_ACCOUNT_KIND)), None)
        issuer = get(account, "issuer", "issuerURL") or endpoint
        arguments = config.find(*API_SERVER_ARGUMENTS) or {}
        issuers = _flag_values(arguments, ISSUER_FLAG) or (issuer, *(get(account, "accepted", "issuers") or ()))
        listed = [name for value in _flag_values(arguments, AUDIENCES_FLAG) for name in value.split(",") if name]
        # An empty flag makes the API server use its issuers.
        default = issuers if AUDIENCES_FLAG in arguments else get(account, "accepted", "audiences") or (issuer,)
        return cls(endpoint, issuers, tuple(listed or default))

    def rejected_part(self, signer: TokenSettings) -> str:
        """Return the flag by which this API server rejects another one's tokens, or "" if it accepts them."""
        if signer.issuers[0] not in self.issuers:
            return ISSUER_FLAG
        return AUDIENCES_FLAG if set(signer.audiences).isdisjoint(self.audiences) else ""

    def interoperates_with(self, other: TokenSettings) -> bool:
        return not (self.rejected_part(other) or other.rejected_part(self))


def _flag_values(arguments: Mapping[str, Any], flag: str) -> tuple[str, ...]:
    value = arguments.get(flag) or ()
    return (value,) if isinstance(value, str) else tuple(value)
