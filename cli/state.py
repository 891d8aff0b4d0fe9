"""What only the stack's state and encrypted configuration know: asked of the pulumi command, kept in memory alone.

Secrets come through a pipe. None is ever in an argument, a file or a message.
"""

import base64
import binascii
import json
import os
import re
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from cli import labs
from cli.errors import CliError
from cli.rotated import Rotated
from cli.stackfile import StackFile
from cli.terminal import tell
from engine import PROJECT, messages
from engine.tools import PULUMI, ToolError, binary, installed
from machinery import Bundle, ConfigError
from machinery.identity import end_of, identity
from machinery.secrets import from_properties, normalised
from provider.rotated_secrets import KINDS
from talosapi import Credentials
from talosapi.kubeadm import Access

_SECRETS = "talos:machine/secrets:Secrets"
_APPLIED = "talos:machine/configurationApply:ConfigurationApply"
_MEMBERSHIP = "talos-lifecycle:index:Membership"
_ROTATED = "talos-lifecycle:index:RotatedSecrets"
_ROTATION = "talos-lifecycle:index:Rotation"
_FOUNDATION, _NETWORK = "talos-stacks:scaleway:Foundation$", "$scaleway:network/"
_INPUT = "machineConfigurationInput"
_STACK = "pulumi:pulumi:Stack"
_SIGNATURE = "4dabf18193072939515e22adb298388d"
_EARLY = timedelta(days=30)
_LONGEST = 300.0  # seconds
_REASONS = (
    (messages.DAMAGED, "has a state that cannot be read: `make recover STACK={stack}` finds its copies"),
    (
        messages.NO_STACK,
        "has no state here: bring it up with `make up STACK={stack}`, or log in to its backend with `pulumi login`",
    ),
    (
        re.compile("incorrect passphrase", re.I),
        "cannot be read: the passphrase is wrong; set PULUMI_CONFIG_PASSPHRASE to the right one",
    ),
    (
        re.compile("passphrase must be set|passphrase.*not.*set", re.I),
        "cannot be read without its passphrase: set PULUMI_CONFIG_PASSPHRASE or PULUMI_CONFIG_PASSPHRASE_FILE",
    ),
    (
        messages.NOWHERE,
        "cannot be read: log in to its backend with `pulumi login`",
    ),
)
"""What the engine says, and what to do about it."""


@dataclass(frozen=True)
class State:
    """The secrets of one stack that is up."""

    bundle: Bundle = field(repr=False)
    credentials: Credentials = field(repr=False)
    config: Mapping[str, str] = field(repr=False)
    """Every encrypted value of the stack's configuration, by its key."""
    applied: Mapping[str, str] = field(default_factory=dict)
    """The URN of each applied configuration, by the name of its node."""
    configurations: Mapping[str, str] = field(default_factory=dict, repr=False)
    """Those configurations."""
    kubeconfig: str = field(default="", repr=False)
    """The administrator's, as the last run left it."""
    client: bytes = field(default=b"", repr=False)
    """The certificate that the state has for calls to machines; one that ends soon is not among the credentials."""
    rotating: tuple[str, ...] = ()
    """What not all machines have yet that was rotated: `talos`, `kubernetes`."""
    meanwhile: tuple[Credentials, ...] = field(default=(), repr=False)
    """While the Talos CA is rotated: the identities that machines may take, the older one first."""


def read(stack: StackFile) -> State:
    """Ask for the state of a stack; raises CliError where there is none, or it cannot be read, or has no secrets."""
    pulumi = engine()
    with ThreadPoolExecutor() as both:  # the engine takes its time for each
        exporting = both.submit(_pulumi, pulumi, stack, "stack", "export", "--show-secrets")
        configured = both.submit(_config, pulumi, stack) if stack.may_have_secrets else None
    exported = exporting.result()
    resources = (exported.get("deployment") or {}).get("resources") or ()
    outputs = _outputs(resources, _SECRETS)
    if not outputs:
        raise CliError(f"the stack {stack.name} has no machine secrets yet: bring it up, `make up STACK={stack.name}`")
    try:
        applied = {_name(each): each for each in resources if each.get("type") == _APPLIED}
        stack_outputs = next((each.get("outputs") for each in resources if each.get("type") == _STACK), None)
        first = from_properties(outputs["machineSecrets"])
        own = _credentials(normalised(outputs["clientConfiguration"]))
        rotated = Rotated(*(_outputs(resources, kind) for kind in (_ROTATED, _ROTATION)))
        bundle, own = rotated.bundle(first), rotated.client or own
        if rotated.under_way:
            tell(f"a rotation of {stack.name} has not ended ({', '.join(rotated.under_way)}): `up` goes on with it")
        return State(
            bundle,
            replace(_current(own, bundle), kubeadm=_access(bundle)),
            configured.result() if configured else {},
            {name: each["urn"] for name, each in applied.items()},
            {name: _opened((each.get("inputs") or {}).get(_INPUT)) or "" for name, each in applied.items()},
            str(_opened((stack_outputs or {}).get("kubeconfig")) or ""),
            own.crt,
            rotated.under_way,
            rotated.meanwhile,
        )
    except (ConfigError, KeyError, TypeError, ValueError, binascii.Error):
        raise CliError(f"the machine secrets in the state of {stack.name} cannot be read") from None


def rotations(stack: StackFile) -> dict[str, int]:
    """Return how often each CA was rotated on all machines, by its name in the stack file; raises CliError."""
    exported = _pulumi(engine(), stack, "stack", "export")
    resources = (exported.get("deployment") or {}).get("resources") or ()
    if not any(each.get("type") == _APPLIED for each in resources):
        raise CliError(f"no machine is on record in {stack.name}; bring it up first: `make up STACK={stack.name}`")
    done = _outputs(resources, _ROTATION)
    return {kind: int(done.get(kind, 0)) for kind in KINDS}


def _outputs(resources: Sequence[Mapping[str, Any]], kind: str) -> dict[str, Any]:
    """Return what came of the one resource of a type, secrets opened; nothing where there is none."""
    found = (each for each in resources if each.get("type") == kind and not each.get("delete"))
    return _opened(next(found, {}).get("outputs")) or {}


def _access(bundle: Bundle) -> Access:
    """Return what opens control planes of a kubeadm cluster that has these CAs too."""
    return Access.of(*(pem.encode() for pair in (bundle.etcd, bundle.k8s) for pem in (pair.crt, pair.key)))


def _name(resource: Mapping[str, Any]) -> str:
    return str(resource["urn"]).rpartition("::")[2]


def memberships(stack: StackFile) -> dict[str, list[str]]:
    """Return by node the URNs of what its machine is made of, of its membership where that is nothing."""
    exported = _pulumi(engine(), stack, "stack", "export")
    resources = (exported.get("deployment") or {}).get("resources") or ()
    return {
        _name(each): each.get("replaceWith") or [each["urn"]]
        for each in resources
        if each.get("type") == _MEMBERSHIP and not each.get("delete")
    }


def protected(stack: StackFile) -> list[str]:
    """Return the URNs of what is protected, but for what holds the data of a foundation; raises CliError."""
    exported = _pulumi(engine(), stack, "stack", "export")
    resources = (exported.get("deployment") or {}).get("resources") or ()
    found = (each["urn"] for each in resources if each.get("protect") and not each.get("delete"))
    return [urn for urn in found if _FOUNDATION not in urn or _NETWORK in urn]


def config(stack: StackFile) -> dict[str, str]:
    """Every secret of a stack's configuration, by its key; raises CliError."""
    return _config(engine(), stack)


def _config(engine: Path, stack: StackFile) -> dict[str, str]:
    found = _pulumi(engine, stack, "config", "--show-secrets", "--json")
    prefix = f"{PROJECT}:"
    return {
        key.removeprefix(prefix): str(entry.get("value", ""))
        for key, entry in found.items()
        if isinstance(entry, dict) and entry.get("secret")
    }


def create(stack: StackFile) -> None:
    """Make a stack where there is none of its name; raises CliError."""
    _run(engine(), stack, "stack", "select", "--create")


def set_secret(stack: StackFile, key: str, value: str) -> None:
    """Put a secret into the configuration of a stack; raises CliError."""
    _run(engine(), stack, "config", "set", "--secret", f"{PROJECT}:{key}", given=value)


def set_value(stack: StackFile, path: str, value: int | str) -> None:
    """Put a value into the topology of a stack, below the cluster; raises CliError."""
    _run(engine(), stack, "config", "set", "--path", f"{PROJECT}:cluster.{path}", str(value))


def engine() -> Path:
    """Return the pulumi command; raises CliError."""
    try:
        return binary(PULUMI, tell)
    except ToolError as error:
        raise CliError(str(error)) from None


def _pulumi(engine: Path, stack: StackFile, *arguments: str) -> dict[str, Any]:
    said = _run(engine, stack, *arguments)
    try:
        found: dict[str, Any] = json.JSONDecoder().raw_decode(said, said.index("{"))[0]
    except ValueError:
        raise CliError(f"pulumi {arguments[0]} {arguments[1]} of {stack.name} printed no JSON") from None
    return found


def ask(folder: Path, *arguments: str) -> "subprocess.CompletedProcess[str]":
    """Ask the engine that is there about a project; raises CliError where one would have to be built."""
    program = installed(PULUMI)
    if program is None:
        raise CliError("there is no engine to ask")
    return _ended(program, folder, arguments, longest=60)


def _ended(
    engine: Path, folder: Path, arguments: Sequence[str], *, given: str = "", longest: float
) -> "subprocess.CompletedProcess[str]":
    return subprocess.run(
        [str(engine), *arguments, "--non-interactive"],
        cwd=folder,
        # It lives for a moment, and would spend a sixth of that on collecting garbage.
        env={"GOGC": "400", **os.environ, "PULUMI_SKIP_UPDATE_CHECK": "true", "NO_COLOR": "1"},
        input=given,
        capture_output=True,
        text=True,
        timeout=longest,
        check=False,
    )


def _run(engine: Path, stack: StackFile, *arguments: str, given: str = "") -> str:
    try:
        ended = _ended(engine, stack.folder, [*arguments, "--stack", stack.name], given=given, longest=_LONGEST)
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CliError(f"pulumi could not be asked for the state of {stack.name}: {type(error).__name__}") from None
    if ended.returncode:  # stdout is where secrets are
        raise CliError(_reason(stack.name, ended.stderr) + labs.hint(stack))
    return ended.stdout


def _reason(stack: str, said: str) -> str:
    for words, sentence in _REASONS:
        if words.search(said):
            return f"the stack {stack} {sentence.format(stack=stack)}"
    lines = [line.strip() for line in said.splitlines() if line.strip()] or ["it did not say why"]
    errors = [line for line in lines if line.startswith("error: ")] or lines[-1:]
    return f"the engine did not return the state of {stack}: {errors[0].removeprefix('error: ')}"


def _opened(value: Any) -> Any:
    """A value of the state without the envelopes of its secrets."""
    if isinstance(value, dict):
        if _SIGNATURE in value:
            return _opened(json.loads(value["plaintext"])) if "plaintext" in value else None
        return {key: _opened(item) for key, item in value.items()}
    return [_opened(item) for item in value] if isinstance(value, list) else value


def _current(own: Credentials, bundle: Bundle) -> Credentials:
    """The identity in the state; where it has ended or soon does, one for an hour, signed with the CA in the state.

    No machine has to know of it, so a state that nobody used for a year still opens its cluster.
    """
    if end_of(own.crt.decode()) - datetime.now(UTC) > _EARLY:
        return own
    pair = identity(bundle.os, "os:admin", timedelta(hours=1)).pair
    return Credentials(bundle.os.crt.encode(), pair.crt.encode(), pair.key.encode())


def _credentials(found: Any) -> Credentials:
    names = ("cacertificate", "clientcertificate", "clientkey")
    return Credentials(*(base64.b64decode(found[name], validate=True) for name in names))
