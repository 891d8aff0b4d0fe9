"""Annotated types for single values. Each parses raw text into an address, network or name, or rejects it."""

import re
from collections.abc import Callable, Iterator
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network, ip_address, ip_network
from typing import Annotated, Any
from urllib.parse import SplitResult, urlsplit

from pydantic import (
    AfterValidator,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    PlainValidator,
    StrictBool,
    StrictInt,
    WithJsonSchema,
)
from pydantic_core import CoreSchema
from pydantic_core.core_schema import no_info_before_validator_function, no_info_wrap_validator_function

from talos_stacks.core.ports import TALOS_API_PORT
from talos_stacks.core.trees import walk
from talos_stacks.findings import Finding, show
from talos_stacks.machinery.releases.versions import Contract, Version, read_contract, read_version
from talos_stacks.topology.addresses import Endpoint, is_unassignable
from talos_stacks.topology.model import reject
from talos_stacks.topology.unknown_values import OutputKind

LABEL = r"[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?"
DOMAIN = rf"{LABEL}(\.{LABEL})*"

_QUOTES = tuple("\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb")
_FREE_TEXT = ("data", "reason")
_HINT = "type the value again, without quotes or with straight ones"


def _parse_version(raw: object) -> Version:
    """Parse a release version such as ``v1.13.9``. The ``v`` is required, and numbers are rejected."""
    version = read_version(_require_string(raw, "vMAJOR.MINOR.PATCH"))
    if version is None:
        reject("is not a valid version", _format_hint(raw, read_version, "vMAJOR.MINOR.PATCH, such as v1.13.9"))
    return version


def _parse_contract(raw: object) -> Contract:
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


def text(raw: object, what: str) -> str:
    """Return ``raw`` if it is a single non-empty line. ``what`` describes the expected value for the message."""
    if not isinstance(raw, str) or not raw.strip():
        reject(f"is not {what}", f"use {what}" + (" in quotes" if isinstance(raw, bool | int | float) else ""))
    if len(raw.splitlines()) > 1:
        reject("has more than one line", f"use {what} on a single line", hidden=True)
    return raw


def matching(pattern: str, what: str, hint: str, wrong: str = "") -> Callable[[object], str]:
    """Return a parser for text that matches ``pattern``. ``wrong`` overrides the message "is not ``what``"."""

    def parse(raw: object) -> str:
        value = text(raw, what)
        if not re.fullmatch(pattern, value):
            reject(wrong or f"is not {what}", hint)
        return value

    return parse


def parse_ip(raw: object) -> IPv4Address | IPv6Address:
    """Parse an IPv4 or IPv6 host address without a prefix length."""
    if isinstance(raw, IPv4Address | IPv6Address):
        return raw
    try:
        address = ip_address(text(raw, "an IP address"))
    except ValueError:
        reject("is not a valid IP address", "use an address without a prefix length, such as 192.168.1.121")
    if isinstance(address, IPv6Address) and address.ipv4_mapped:
        reject("is an IPv4-mapped IPv6 address", f"use {address.ipv4_mapped}")
    _require_host_address(address)
    return address


def _require_host_address(address: IPv4Address | IPv6Address) -> None:
    if is_unassignable(address):
        reject("is a reserved, multicast or unspecified address", "use the address of a single host")


def _parse_address(raw: object) -> IPv4Address:
    address = parse_ip(raw)
    if not isinstance(address, IPv4Address):
        reject("is an IPv6 address", "use an IPv4 address")
    return address


def parse_any_network(raw: object) -> IPv4Network | IPv6Network:
    """Parse an IPv4 or IPv6 network in CIDR notation. The prefix length is required, and host bits must be zero."""
    if isinstance(raw, IPv4Network | IPv6Network):
        return raw
    value = text(raw, "a network")
    try:
        network = ip_network(value, strict=False)
    except ValueError:
        reject("is not a valid network", "use CIDR notation, such as 192.168.1.0/24")
    if "/" not in value:
        reject("has no prefix length", "use CIDR notation, such as 192.168.1.0/24")
    if ip_address(value.split("/")[0]) != network.network_address:
        reject("has host bits set", f"use {network}")
    return network


def _parse_network(raw: object) -> IPv4Network:
    network = parse_any_network(raw)
    if not isinstance(network, IPv4Network):
        reject("is an IPv6 network", "use an IPv4 network: nodes are reached over IPv4")
    return network


def _parse_host(raw: object) -> str:
    value = text(raw, "a DNS name or an IP address")
    try:
        address = ip_address(value)
    except ValueError:
        if not is_domain(value):
            reject("is neither a DNS name nor an IP address", "use a value such as k8s.example.net or 192.168.1.1")
    else:
        _require_host_address(address)
    return value


def _parse_certificate_name(raw: object) -> str:
    """Parse a certificate SAN: a host or a wildcard domain."""
    value = text(raw, "a DNS name or an IP address")
    return value if is_domain(value.removeprefix("*.")) else _parse_host(value)


def is_domain(value: str) -> bool:
    """Return whether a string is a DNS name, ignoring case."""
    return len(value) <= 253 and bool(re.fullmatch(f"(?i:{DOMAIN})", value)) and not re.fullmatch(r"[0-9.]+", value)


def parse_url(raw: object, what: str, form: str) -> SplitResult:
    """Split a URL. Reject one with user info, because credentials do not belong in a stack file."""
    value = text(raw, what)
    try:
        url = urlsplit(value)
        user, _ = url.username, url.port  # either may raise ValueError
    except ValueError:
        reject(f"is not {what}", form, hidden="@" in value)
    if user is not None:
        reject("is a URL with credentials", f"remove the credentials, and {form}", hidden=True)
    return url


def parse_https(raw: object) -> str:
    """Validate an ``https://`` URL without user info, query or fragment, and return it unchanged.

    It is not normalized, because ``https://a/`` and ``https://a`` differ when compared as text, as token issuers are.
    """
    what, form = "an https:// URL", "use https://host or https://host:port"
    url, value = parse_url(raw, what, form), str(raw)
    if url.scheme != "https" or not url.hostname or re.search(r"\s", value):
        reject(f"is not {what}", form)
    if url.query:
        reject("has a query", "remove the ? and all that follows it")
    if url.fragment:
        reject("has a fragment", "remove the # and all that follows it")
    return value


def parse_proxy(raw: object) -> str:
    """Parse a proxy URL, which must include the port."""
    what, form = "a proxy URL", "use the form http://proxy.example.net:3128"
    url = parse_url(raw, what, form)
    if (
        url.scheme not in ("http", "https")
        or not url.hostname
        or not url.port
        or url.path not in ("", "/")
        or url.query
    ):
        reject(f"is not {what}", form)
    return str(raw)


def _parse_endpoint(raw: object) -> Endpoint:
    """Parse ``https://host:port``. The port is required, and a path is not allowed."""
    if isinstance(raw, Endpoint):
        return raw
    form = "use the form https://host:6443"
    url = parse_url(raw, "an https:// URL", form)
    if not str(raw).startswith("https://"):  # Talos writes the scheme in lowercase
        reject("is not an https:// URL", form)
    if not url.hostname:
        reject("has no host", form)
    if not url.port:
        reject("has no port", f"{form} (the default would be 443, but Kubernetes listens on 6443)")
    if url.path not in ("", "/") or url.query or url.fragment:
        reject("has a path, query or fragment", form)
    host = url.netloc.rpartition(":")[0].strip("[]")
    if not is_host(host):
        reject("has a host that is neither a DNS name nor a host IP address", form)
    return Endpoint(host, url.port, str(raw))


def _parse_talos_endpoint(raw: object) -> Endpoint:
    """Parse a host with an optional port, as a talosconfig has it."""
    if isinstance(raw, Endpoint):
        return raw
    text = raw if isinstance(raw, str) else ""
    host, port = text, TALOS_API_PORT
    if match := re.fullmatch(r"(\[[^]]+\]|[^:]+):([0-9]{1,5})", text):
        host, port = match[1].strip("[]"), int(match[2])
    if not is_host(host) or port not in range(1, 2**16):
        reject("is not a host with an optional port", "use a form such as 100.64.0.11 or talos.example.net:50001")
    return Endpoint(host, port, text)


def is_host(host: str) -> bool:
    """Return whether a string is a DNS name, or an address that a host can have."""
    try:
        return not is_unassignable(ip_address(host))
    except ValueError:
        return is_domain(host)


class OneOrMany:
    """Accepts a single value in place of a list, in both validation and the JSON schema."""

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        return no_info_before_validator_function(_as_list, handler(source))

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        many = handler(core)
        return {"anyOf": [many["items"], many]}


class OrFalse:
    """Accepts `false` in place of an optional section. A plain union would report each error once for either form."""

    def __init__(self, section: Any) -> None:
        self._section = section

    def __get_pydantic_core_schema__(self, source: Any, handler: GetCoreSchemaHandler) -> CoreSchema:
        section = handler.generate_schema(self._section | None)
        return no_info_wrap_validator_function(lambda raw, validate: raw if raw is False else validate(raw), section)

    def __get_pydantic_json_schema__(self, core: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        section, null = handler(core)["anyOf"]
        return {"anyOf": [section, {"const": False, "type": "boolean"}, null]}


def _as_list(raw: object) -> object:
    return raw if isinstance(raw, list | tuple) else [raw]


def distinct[T](values: tuple[T, ...]) -> tuple[T, ...]:
    """Reject a list with a duplicate value, because most Talos lists would keep both."""
    duplicate = next((value for index, value in enumerate(values) if value in values[:index]), None)
    if duplicate is not None:
        reject(f"lists {show(duplicate)} twice", "remove the duplicate", hidden=True)
    return values


def sorted_tuple(values: tuple[str, ...]) -> tuple[str, ...]:
    """Sort a list, so that its order in the file does not matter."""
    return tuple(sorted(values))


def typed[T](parse: Callable[[object], T], example: str = "", pattern: str = "", **schema: Any) -> Any:
    """Return the annotations for a value type: its parser and its JSON schema."""
    examples = {"examples": [example]} if example else {}
    form = {"pattern": f"^{pattern}$"} if pattern else {}
    return (PlainValidator(parse), WithJsonSchema({"type": "string", **examples, **form, **schema}))


def with_pattern(pattern: str, what: str, hint: str, example: str = "") -> Any:
    """Return the annotations for text that matches ``pattern``, which the JSON schema then has too."""
    return typed(matching(pattern, what, hint), example, pattern)


_RECIPIENT = r"age1[02-9ac-hj-np-z]{58}"
_RECIPIENT_HINT = "use a public key that starts with age1, as `talos-stacks etcd key` prints it"
_LOCATION = r"s3://[a-z0-9][a-z0-9.-]+(/[^\s]*)?|[^\s:]+"
_LOCATION_HINT = "use a directory or s3://bucket/prefix"
_MAC = r"[0-9A-Fa-f][02468ACEace](:[0-9A-Fa-f]{2}){5}"
"""A unicast MAC address. An odd second digit would make it multicast."""
_MAC_HINT = "use the form BC:24:11:00:00:01, with an even second digit"
_CIDR = r"[0-9a-fA-F.:]+/[0-9]{1,3}"
_NAME_HINT = "use at most 63 lowercase letters, digits and hyphens, with no hyphen at either end (RFC 1123)"
_INTERFACE_HINT = "use the kernel's name, such as eth0 or enp3s0, with at most 15 characters"

Text = Annotated[str, *typed(lambda raw: text(raw, "a non-empty string"), minLength=1)]
_ID = r"[0-9a-f]{32}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
_ID_HINT = "use the ID that `openstack ... list` shows, because names are not unique"

OpenStackId = Annotated[
    str,
    *typed(matching(_ID, "an OpenStack ID", _ID_HINT), "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11", f"({_ID})"),
]
OpenStackReference = Annotated[OpenStackId, OutputKind.ID]
"""An ID that is only passed on to OpenStack. It decides no import, login or replacement."""
Flag = StrictBool
Integer = StrictInt
_PERCENTAGE = r"([1-9][0-9]?|100)%"


def _parse_count_or_percentage(raw: object) -> int | str:
    if isinstance(raw, str) and re.fullmatch(_PERCENTAGE, raw):
        return raw
    if isinstance(raw, bool) or not isinstance(raw, int):
        reject("is not a number or a percentage", "use digits without quotes, or a whole percentage from 1% to 100%")
    if raw < 1:
        reject("is too small", "use 1 or more")
    return raw


CountOrPercentage = Annotated[
    int | str,
    PlainValidator(_parse_count_or_percentage),
    WithJsonSchema({"anyOf": [{"type": "integer", "minimum": 1}, {"type": "string", "pattern": f"^{_PERCENTAGE}$"}]}),
]
Name = Annotated[str, *with_pattern(LABEL, "a valid name", _NAME_HINT)]
_STACK = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,99}"
_STACK_HINT = "use the <name> of Pulumi.<name>.yaml"
StackName = Annotated[str, *with_pattern(_STACK, "a valid stack name", _STACK_HINT)]
_SECRET_NAME = r"[A-Za-z][A-Za-z0-9_-]*"  # noqa: S105
_SECRET_NAME_HINT = "start with a letter, and use only letters, digits, - and _"  # noqa: S105


def secret_name(example: str) -> Any:
    """Return the annotations for the name of a stack secret."""
    return with_pattern(_SECRET_NAME, "a valid secret name", _SECRET_NAME_HINT, example)


Domain = Annotated[str, *typed(matching(DOMAIN, "a DNS name", "use a name such as cluster.local"), "cluster.local")]
Interface = Annotated[str, *with_pattern(r"[^\s/:]{1,15}", "a valid interface name", _INTERFACE_HINT, "eth0")]
Mac = Annotated[str, *with_pattern(_MAC, "a unicast MAC address", _MAC_HINT, "BC:24:11:00:00:01")]
AgeRecipient = Annotated[str, *with_pattern(_RECIPIENT, "an age recipient", _RECIPIENT_HINT)]
SnapshotLocation = Annotated[
    str, *typed(matching(_LOCATION, "a snapshot location", _LOCATION_HINT), "s3://backups/homelab")
]
Host = Annotated[str, *typed(_parse_host, "k8s.example.net"), OutputKind.HOST]
CertificateName = Annotated[str, *typed(_parse_certificate_name, "k8s.example.net"), OutputKind.HOST]
Https = Annotated[str, *typed(parse_https, "https://example.net", r"https://.+")]
Address = Annotated[IPv4Address, *typed(_parse_address, "192.168.1.121")]
AnyAddress = Annotated[IPv4Address | IPv6Address, *typed(parse_ip, "192.168.1.1"), OutputKind.ADDRESS]
Network = Annotated[IPv4Network, *typed(_parse_network, "192.168.1.0/24", _CIDR)]
AnyNetwork = Annotated[IPv4Network | IPv6Network, *typed(parse_any_network, "10.244.0.0/16", _CIDR)]
VersionValue = Annotated[Version, *typed(_parse_version, "v1.13.9", r"v[0-9]+\.[0-9]+\.[0-9]+")]
ContractValue = Annotated[Contract, *typed(_parse_contract, "v1.13", r"v[0-9]+\.[0-9]+")]
TalosEndpointValue = Annotated[
    Endpoint, *typed(_parse_talos_endpoint, "talos.example.net:50001", r"[^/ ]+"), OutputKind.HOST
]
EndpointValue = Annotated[
    Endpoint, *typed(_parse_endpoint, "https://k8s.example.net:6443", r"https://.+:[0-9]+/?"), OutputKind.URL
]


def warn_of_pasted_text(cluster: object) -> Iterator[Finding]:
    """Warn about curly quotes and invisible characters. They are no error, because OpenStack allows them in names."""
    for path, value in walk(cluster):
        is_suspect = isinstance(value, str) and not value.isascii() and not any(key in path for key in _FREE_TEXT)
        if is_suspect and (problem := _describe(value)):
            yield Finding.at(path, value, problem, f"unless that is intended, {_HINT}")


def _describe(value: str) -> str:
    if value.startswith(_QUOTES) or value.endswith(_QUOTES):
        return "has curly quotes, which YAML reads as a part of the value"
    for character in value:
        if not character.isascii() and not character.isprintable():
            return f"has the invisible character U+{ord(character):04X}"
    return ""


def _require_ascii(value: str) -> str:
    for character in value:
        if not character.isascii():
            reject(_describe(value) or f"has the character U+{ord(character):04X}, which is not ASCII", _HINT)
    return value


AsciiName = Annotated[Text, AfterValidator(_require_ascii)]
"""A name on a platform that has only ASCII names, such as a Proxmox VE datastore or a Scaleway Instance type."""
Bridge = Annotated[Interface, AfterValidator(_require_ascii), OutputKind.NAME]
