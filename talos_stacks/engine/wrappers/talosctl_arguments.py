"""Put addresses in place of the node names in talosctl's arguments."""

import re
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address

from talos_stacks.core.errors import CliError
from talos_stacks.findings import join_names

_LONG = re.compile(r"(?P<flag>--(?:nodes|endpoints|control-plane-nodes|worker-nodes|init-node))(?:=(?P<value>.*))?")
_SHORT = re.compile(r"(?P<flag>-(?P<switches>[HUafiklprtuvwxy]*)[ne])(?:=?(?P<value>.+))?")
"""-n and -e, also after switches, as in `logs -fn NAME`. The letters are the switches of talosctl 1.12."""
_INSECURE = re.compile(r"--insecure(?:=true)?|-i[ne]?")
_WITHOUT_INSECURE = ("upgrade", "pcap")
"""The commands whose -i is an image or an interface."""
HELP_FLAGS = frozenset(("-h", "--help"))


@dataclass(frozen=True)
class NodeAddresses:
    """What stands for each node in talosctl's arguments.

    Attributes:
        own: The address in the nodes' network, by name. An endpoint forwards calls to it.
        reachable: Where this host reaches the Talos API of each of those addresses, such as a gateway's port.
        endpoints: The Talos endpoints that the stack file names.
    """

    own: Mapping[str, str]
    reachable: Mapping[str, str]
    endpoints: Sequence[str] = ()

    def is_known(self, word: str) -> bool:
        return word in self.own or word in self.endpoints or _is_address(word)

    def as_target(self, word: str) -> str:
        return self.own.get(word, word)

    def as_endpoint(self, word: str) -> str:
        address = self.as_target(word)
        return self.reachable.get(address, address)


def with_addresses(words: Sequence[str], nodes: NodeAddresses) -> list[str]:
    """Return talosctl's arguments with addresses. Raises CliError with all unknown names."""
    end = words.index("--") if "--" in words else len(words)
    result, unknown = list(words), list[str]()
    is_direct = _is_insecure(words[:end])

    def translate(value: str, convert: Callable[[str], str]) -> str:
        names = value.split(",")
        unknown.extend(name for name in names if not nodes.is_known(name))
        return ",".join(map(convert, names))

    for index, word in enumerate(words[:end]):
        match = _LONG.fullmatch(word) or _SHORT.fullmatch(word)
        if not match:
            continue
        flag, value = match["flag"], match["value"]
        is_endpoint = flag == "--endpoints" or (match.re is _SHORT and flag.endswith("e"))
        convert = nodes.as_endpoint if is_endpoint or is_direct else nodes.as_target
        if value is None:
            if index + 1 < end:  # talosctl reports a missing value
                result[index + 1] = translate(words[index + 1], convert)
        elif match.re is _LONG or not match["switches"] or all(map(nodes.is_known, value.split(","))):
            # Otherwise the first letter has a value, as in `pcap -ieth0`.
            result[index] = f"{flag}={translate(value, convert)}"
    if unknown:
        names = join_names(f'"{name}"' for name in dict.fromkeys(unknown))
        raise CliError(f"the stack has no node {names}; use an IP address, or one of {', '.join(nodes.own)}")
    return result


def split_arguments(words: Sequence[str]) -> tuple[list[str], list[str]]:
    """Return the operands, which start with talosctl's command, and the flags without their separate values.

    talosctl looks for its command before it knows that command's flags, so it assumes that each flag has a value.
    """
    operands: list[str] = []
    flags: list[str] = []
    remaining = iter(words)
    for word in remaining:
        if word == "--":
            operands += remaining
        elif word.startswith("-") and word != "-":
            flags.append(word)
            if word not in HELP_FLAGS and "=" not in word and (word.startswith("--") or len(word) == 2):
                next(remaining, None)
        elif word:
            operands.append(word)
    return operands, flags


def _is_insecure(words: Sequence[str]) -> bool:
    """In maintenance mode, talosctl connects to the nodes themselves, and ignores the endpoints."""
    flags = [word for word in words if _INSECURE.fullmatch(word)]
    operands, _ = split_arguments(words)
    if operands and operands[0] in _WITHOUT_INSECURE:
        return any(flag.startswith("--") for flag in flags)
    return bool(flags)


def _is_address(word: str) -> bool:
    """Return whether a word is an IP address, with or without a port."""
    for host in (word, word.rpartition(":")[0]):
        with suppress(ValueError):
            ip_address(host.strip("[]"))
            return True
    return False
