"""Fetch the running machine configs from nodes concurrently, and read talosconfig files."""

import asyncio
import base64
import binascii
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from pathlib import Path

from talos_stacks.core.errors import CliError
from talos_stacks.topology import Node
lazy from talos_stacks.clients.talos import Client, Credentials, TalosError
lazy from talos_stacks.clients.talos.errors import Code, CredentialsError, ProxiedError
lazy from talos_stacks.clients.talos.pool import answers_anonymously
lazy from talos_stacks.machinery import ConfigError
lazy from talos_stacks.machinery.clients import certificate_expiry
lazy from talos_stacks.machinery.pem import ML_DSA_HINT, ML_DSA_PROBLEM, is_ml_dsa
lazy from talos_stacks.machinery.yaml.load import load

_CONCURRENCY = 16


@dataclass(frozen=True)
class RunningConfig:
    """A node's running machine config, or the error that prevented reading it."""

    node: Node
    text: str = field(default="", repr=False)
    error: str = ""
    in_maintenance: bool = False
    persistent: str = field(default="", repr=False)
    """The config on disk, which differs from ``text`` while one is staged or tried. Empty if there is none."""


def fetch_configs(nodes: Sequence[Node], credentials: Credentials) -> tuple[RunningConfig, ...]:
    """Fetch the machine configs, in the order of ``nodes``. Raises CliError for invalid credentials."""
    try:
        return asyncio.run(_fetch_all(nodes, credentials))
    except CredentialsError as error:
        raise CliError(f"the credentials cannot be used: {error}") from None


def fetch_at_either_address(
    nodes: Sequence[Node], old_addresses: Mapping[str, str], credentials: Credentials
) -> list[RunningConfig]:
    """Fetch the machine configs. A node that moves is queried at its old address, and then at its new one."""
    before = [node.at_address(old_addresses[node.name]) if node.name in old_addresses else node for node in nodes]
    answers = {answer.node.name: answer for answer in fetch_configs(before, credentials)}
    if gone := [node for node in nodes if node.name in old_addresses and answers[node.name].error]:
        answers |= {answer.node.name: answer for answer in fetch_configs(gone, credentials) if not answer.error}
    return [replace(answers[node.name], node=node) for node in nodes]


async def _fetch_all(nodes: Sequence[Node], credentials: Credentials) -> tuple[RunningConfig, ...]:
    slots = asyncio.Semaphore(_CONCURRENCY)

    async def fetch(node: Node) -> RunningConfig:
        async with slots, Client(str(node.address), credentials, name=node.name, attempts=2) as client:
            try:
                active, stored = await client.machine_configuration(), await client.machine_configurations()
                return RunningConfig(node, active, persistent=stored.get("persistent", ""))
            except TalosError as error:
                is_unverified = error.code is Code.UNAUTHENTICATED and not isinstance(error, ProxiedError)
                if is_unverified and await answers_anonymously(str(node.address), attempts=2):
                    message = "in maintenance mode, without a machine config"
                    return RunningConfig(node, error=message, in_maintenance=True)
                message = "no machine config yet" if error.code is Code.NOT_FOUND else str(error)
                return RunningConfig(node, error=message.removeprefix(f"{node.name}: "))

    return tuple(await asyncio.gather(*(fetch(node) for node in nodes)))


def read_talosconfig(path: Path) -> Credentials:
    """Return the credentials of a talosconfig's current context. Raises CliError, which never quotes the file."""
    try:
        config = load(path.read_text(encoding="utf-8"))[0]
        context = config["contexts"][config["context"]]
        credentials = Credentials(*(base64.b64decode(context[key], validate=True) for key in ("ca", "crt", "key")))
    except OSError as error:
        raise CliError(f"{path}: {error.strerror}") from None
    except ConfigError, LookupError, TypeError, ValueError, binascii.Error:
        raise CliError(f"{path} is not a talosconfig with a current context, a ca, a crt and a key") from None
    if is_ml_dsa(credentials.ca.decode(errors="replace")):
        raise CliError(f"{path}: its CA {ML_DSA_PROBLEM}; {ML_DSA_HINT}, and use the talosconfig which that writes")
    with suppress(ValueError):  # The client says what is wrong with a certificate that cannot be parsed.
        _require_unexpired(path, credentials.crt.decode())
    return credentials


def _require_unexpired(path: Path, certificate: str) -> None:
    """A node would only close the connection, which looks like a network problem."""
    expiry = certificate_expiry(certificate)
    if expiry <= datetime.now(UTC):
        raise CliError(
            f"{path}: its client certificate expired on {expiry:%Y-%m-%d %H:%M} UTC. If a stack has this cluster in its"
            " state, get a new talosconfig with `talos-stacks access --role os:admin --out FILE`. Otherwise, issue one"
            " from the machine secrets with `talosctl gen config NAME https://ENDPOINT:6443 --with-secrets secrets.yaml"
            " --output-types talosconfig` (docs/how-to/credentials.md#replace-an-expired-talosconfig)"
        )
