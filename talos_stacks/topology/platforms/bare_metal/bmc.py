"""The BMC of a server, through which an update boots it."""

import re
from typing import Annotated, Self
from urllib.parse import urlsplit

from pydantic import Field, model_validator

from talos_stacks.topology.model import Exclusive, Model, reject
from talos_stacks.topology.types import Flag, Interface, matching, parse_https, parse_url, secret_name, typed

_SYSTEM = r"/redfish/v1/Systems/[^/]+"
_MIRROR = r"https?://[^\s?#]+"
_FINGERPRINT = r"[0-9A-Fa-f]{2}(:?[0-9A-Fa-f]{2}){31}"
_parse_fingerprint = matching(_FINGERPRINT, "a SHA-256 fingerprint", "use the 64 digits that `doctor` shows")
_CERTIFICATES = r"(\s*-----BEGIN CERTIFICATE-----[A-Za-z0-9+/=\s]+-----END CERTIFICATE-----)+\s*"


def _parse_url(raw: object) -> str:
    url = parse_https(raw)
    if not re.fullmatch(f"(/redfish/v1|{_SYSTEM})?/?", urlsplit(url).path):
        reject("is not the URL of a BMC or a Redfish system", "use https://HOST or https://HOST/redfish/v1/Systems/ID")
    return url


def _parse_mirror(raw: object) -> str:
    what, form = "the URL of a mirror", "use http://HOST/PATH or https://HOST/PATH, without a query"
    if not (parse_url(raw, what, form).hostname and re.fullmatch(_MIRROR, str(raw))):
        reject(f"is not {what}", form, hidden="?" in str(raw))
    return str(raw).rstrip("/")


def _parse_ca(raw: object) -> str:
    if not isinstance(raw, str) or not re.fullmatch(_CERTIFICATES, raw):
        reject("is not a PEM certificate", "paste the CA's certificate after `ca: |`, without its key", hidden=True)
    return raw


class Bmc(Model):
    """A Redfish BMC. TLS is always verified: by `fingerprint`, by `ca`, or else by the system's CAs."""

    url: Annotated[
        str,
        *typed(_parse_url, "https://10.0.0.21", r"https://.+"),
        Exclusive("BMC", lambda bmc, _: [bmc.url.lower().rstrip("/")]),
    ]
    """The BMC's URL. If it manages several systems, add the path of this one, such as /redfish/v1/Systems/1."""
    username_secret: Annotated[str, *secret_name("bmcUsername")] = "bmcUsername"  # noqa: S105
    """The name of the stack secret that holds the user name."""
    password_secret: Annotated[str, *secret_name("bmcPassword")] = "bmcPassword"  # noqa: S105
    """The name of the stack secret that holds the password."""
    fingerprint: Annotated[str, *typed(_parse_fingerprint, "3f" * 32, _FINGERPRINT)] | None = None
    """The SHA-256 fingerprint of the BMC's certificate, with or without colons. No other certificate is accepted."""
    ca: Annotated[str, *typed(_parse_ca)] | None = Field(default=None, repr=False)
    """The PEM certificate of the CA that signed the BMC's certificate, which must name the host in `url`."""
    dhcp: Flag = True
    """Whether DHCP gives the server its address while it runs the ISO. If not, the ISO has the address."""
    boot_interface: Interface | None = None
    """Without DHCP, the port that has the address while the server runs the ISO. Defaults to the node's interface."""
    power_off: Flag = False
    """Power the server off when its node is removed, instead of leaving it in maintenance mode. Without DHCP, it is
    always powered off, because it loses its address."""
    iso_mirror: Annotated[str, *typed(_parse_mirror, "http://10.0.0.5/talos", _MIRROR)] | None = None
    """A web server from which the BMC reads the ISO, at the same path as on the Image Factory. A BMC that streams the
    ISO needs range requests, which the Image Factory does not serve."""

    @property
    def origin(self) -> str:
        """The URL without a path."""
        return f"https://{urlsplit(self.url).netloc.lower()}"

    @property
    def system(self) -> str | None:
        """The path of the system, or None for the BMC's only one."""
        path = urlsplit(self.url).path.rstrip("/")
        return path if re.fullmatch(_SYSTEM, path) else None

    @property
    def powers_off(self) -> bool:
        """Whether the server is powered off when its node is removed."""
        return self.power_off or not self.dhcp

    @model_validator(mode="after")
    def _validate_one_trust_anchor(self) -> Self:
        if self.fingerprint and self.ca:
            reject("has both fingerprint and ca", "remove one of them", hidden=True)
        return self
