"""What only the state of a stack knows: its secrets, and what was applied last."""

import base64
import binascii
import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from talos_stacks.cli import backend
from talos_stacks.cli.errors import CliError
from talos_stacks.cli.rotation_state import Rotated
from talos_stacks.cli.stackfile import StackFile
from talos_stacks.cli.terminal import tell
from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubeadm import Access
from talos_stacks.lifecycle.rotation.spec import KINDS
from talos_stacks.machinery import Bundle, ConfigError
from talos_stacks.machinery.identity import end_of, identity
from talos_stacks.machinery.secrets import from_properties, normalised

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
    with ThreadPoolExecutor() as beside:  # the engine takes its time for each
        configured = beside.submit(backend.config, stack) if stack.may_have_secrets else None
        return of(stack, backend.revealed(stack), configured.result() if configured else {})


def of(stack: StackFile, resources: backend.Resources, config: Mapping[str, str]) -> State:
    """Return the state that has these resources, revealed; raises CliError where they have no machine secrets."""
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
            config,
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
    resources = backend.resources(stack)
    if not any(each.get("type") == _APPLIED for each in resources):
        raise CliError(f"no machine is on record in {stack.name}; bring it up first: `make up STACK={stack.name}`")
    done = _outputs(resources, _ROTATION)
    return {kind: int(done.get(kind, 0)) for kind in KINDS}


def _outputs(resources: backend.Resources, kind: str) -> dict[str, Any]:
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
    resources = backend.resources(stack)
    return {
        _name(each): each.get("replaceWith") or [each["urn"]]
        for each in resources
        if each.get("type") == _MEMBERSHIP and not each.get("delete")
    }


def protected(stack: StackFile) -> list[str]:
    """Return the URNs of what is protected, but for what holds the data of a foundation; raises CliError."""
    resources = backend.resources(stack)
    found = (each["urn"] for each in resources if each.get("protect") and not each.get("delete"))
    return [urn for urn in found if _FOUNDATION not in urn or _NETWORK in urn]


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
