"""Errors of the Talos client, and redaction of secrets in messages from nodes."""

import contextlib
import errno
import os
import re
import socket
import ssl
from collections.abc import Iterator
from typing import override

from grpclib.const import Status

from talos_stacks.core.machine_identity import MANUAL
from talos_stacks.core.secrets.formats import BOOTSTRAP_TOKEN, PEM_BLOCK, REDACTED, replace_encoded
from talos_stacks.core.secrets.masking import mask

Code = Status  # gRPC status codes

NO_RESPONSE = frozenset({Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED})
"""Codes that mean that the node did not respond."""
INTERRUPTED = frozenset({Code.UNAVAILABLE, Code.DEADLINE_EXCEEDED, Code.CANCELLED})
"""Codes of an interrupted call. The node may or may not have acted on it."""
NO_ENDPOINT = "no Talos endpoint responds, so the node's state is unknown"
NEEDS_REBOOT = "can't be applied in immediate mode"
"""The message with which Talos before 1.14 rejects a live apply of a config that needs a reboot."""

_YAML_SCALAR = re.compile(r"(!!\w+ )`[^`]*`")
_DIFF = re.compile(r"^--- a\n.*", re.DOTALL | re.MULTILINE)
_MAX_MESSAGE = 600

_DEFAULT_HINTS = {
    Code.UNAVAILABLE: "check that the machine is powered on and has this address, and that the port is reachable",
    Code.DEADLINE_EXCEEDED: "check that the machine is powered on and reachable, and check its console",
    Code.UNAUTHENTICATED: "use the credentials of the node's cluster; a node in maintenance mode accepts none",
    Code.PERMISSION_DENIED: "use credentials with a role that allows this call, such as os:admin",
    Code.UNIMPLEMENTED: "the node's Talos version lacks this call, or the node is in maintenance mode",
}


class TalosError(Exception):
    """A failed Talos API call: the node, the gRPC code, the message and a hint.

    A node's message can quote its machine config, so anything that looks like a key or a token is redacted.
    """

    def __init__(self, node: str, code: Code, message: str, *, hint: str | None = None, refused: bool = False) -> None:
        """``hint`` defaults to the usual hint for the code. ``refused`` means that the TCP connection was refused."""
        self.refused = refused
        self.was_sent = True
        """False if the call is known to have failed before its request was sent."""
        self.node = node
        self.code = code
        self.message = redact(message)
        self.hint = _DEFAULT_HINTS.get(code, "") if hint is None else hint
        super().__init__(self.node, self.code, self.message)

    @property
    def is_node_silent(self) -> bool:
        """Whether the node itself did not respond, as opposed to the endpoints that proxy for it."""
        return self.code in NO_RESPONSE and not isinstance(self, EndpointError)

    @property
    def may_have_taken_effect(self) -> bool:
        """Whether the call was sent and then interrupted, so that only its response may have been lost."""
        return self.was_sent and self.code in INTERRUPTED

    @override
    def __str__(self) -> str:
        line = f"{self.node}: {self.message} ({self.code.name})"
        return f"{line}; {self.hint}" if self.hint else line


class WrongMachineError(TalosError):
    """The machine at a node's address accepts the credentials, but is not that node. A retry is pointless."""

    def __init__(self, node: str, contradictions: list[str]) -> None:
        message = f"this is another machine, so it is left alone: {', and '.join(contradictions)}"
        hint = f"check the address, the stack and the credentials ({MANUAL})"
        super().__init__(node, Code.INVALID_ARGUMENT, message, hint=hint)

    @override
    def __str__(self) -> str:
        return f"{self.node}: {self.message}; {self.hint}"


class ProxiedError(TalosError):
    """A Talos endpoint works, and reports that it cannot reach or verify the node."""


class EndpointError(TalosError):
    """The Talos endpoints failed, not the node. It is never evidence that the node is down."""

    def __init__(self, node: str, message: str) -> None:
        hint = "check the route to the control planes, and remoteAccess.talosEndpoints: docs/how-to/remote-access.md"
        super().__init__(node, Code.UNAVAILABLE, message, hint=hint)


class RouteLostError(EndpointError):
    """A proxied call broke off. Another endpoint may reach the node."""


@contextlib.contextmanager
def ignore_lost_connection() -> Iterator[None]:
    """Ignore a lost connection during a call that stops the node or a service, because the call may have succeeded.

    The caller must check the node's state afterwards.
    """
    try:
        yield
    except TalosError as error:
        if error.code not in INTERRUPTED:
            raise


class CredentialsError(ValueError):
    """An unusable certificate or key. The message says which one, and never shows its content."""


class NotReady(Exception):  # noqa: N818 - describes the state of a node, not a program error
    """A node that did not meet a condition in time. ``also`` has the other nodes that failed the same wait."""

    is_endpoint_failure = False
    """No Talos endpoint responded in the end, so the node may be healthy."""

    def __init__(
        self, node: str, waiting_for: str, seen: str, hint: str, *, waited: float = 0, also: tuple[NotReady, ...] = ()
    ) -> None:
        """``seen`` is the last observation, and ``waited`` is in seconds."""
        self.node = node
        self.waiting_for = waiting_for
        self.seen = redact(seen)
        self.hint = hint
        self.waited = waited
        self.also = also
        super().__init__(node, waiting_for, self.seen, hint)

    @override
    def __str__(self) -> str:
        """Return one line for each node."""
        line = f"{self.node}: waited {self.waited:.0f} s for {self.waiting_for}; last seen: {self.seen}; {self.hint}"
        return "\n".join([line, *map(str, self.also)])


def redact(text: str) -> str:
    """Remove secrets, certificates and config diffs from a node's message, and shorten it to one line."""
    text = _DIFF.sub(REDACTED, mask(text))
    text = PEM_BLOCK.sub(REDACTED, text)
    text = BOOTSTRAP_TOKEN.sub(REDACTED, text)
    text = _YAML_SCALAR.sub(rf"\1{REDACTED}", text)
    text = replace_encoded(text, REDACTED)
    text = " ".join(text.split())
    return text if len(text) <= _MAX_MESSAGE else f"{text[:_MAX_MESSAGE]} ..."


def describe_os_error(error: OSError) -> str:
    """Name the cause of a failed connection. asyncio's own text has only the address, whatever the errno."""
    if error.errno and error.errno in errno.errorcode and not isinstance(error, (socket.gaierror, ssl.SSLError)):
        return os.strerror(error.errno).lower()
    return (error.strerror or str(error) or type(error).__name__).lower()
