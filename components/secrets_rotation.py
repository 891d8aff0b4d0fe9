"""The secrets of a cluster after a rotation: docs/adr/0041."""

import base64
from dataclasses import asdict, replace
from functools import partial
from typing import Any

import pulumi
from pulumiverse_talos import machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.lifecycle.rotation.spec import AUTHORITIES, KINDS
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.topology import Topology

from .machine_secrets import MachineSecrets
from .resources.node import PACKAGE
from .state.deployed import Record

Pair = dict[str, str]
"""``crt`` and ``key`` in PEM form; nothing where that of the machine secrets serves."""


class SecretsRotation(pulumi.ComponentResource):
    """Owns what was rotated of a cluster's secrets, protected from destroy, and brings it to all machines.

    It has what ``MachineSecrets`` has, with the newest CAs and bootstrap token, and known only when every machine has
    them: so whatever asks a machine comes after the rotation. What it makes is on record before the first machine is
    asked.
    """

    bundle: pulumi.Output[Bundle]
    client_configuration: machine.ClientConfigurationArgsDict
    credentials: pulumi.Output[Credentials]

    def __init__(
        self, topology: Topology, secrets: MachineSecrets, record: Record, opts: pulumi.ResourceOptions
    ) -> None:
        """Make what is new, then bring it to the machines; where nothing is, neither does anything.

        ``secrets`` are the first ones; ``record`` says which machines have them, or what came after them.
        """
        super().__init__("talos-stacks:index:SecretsRotation", "secrets-rotation", None, opts)
        # A provider of its own: that of all else is configured with what comes out of this.
        keeper = pulumi.ProviderResource(PACKAGE, "rotation", {}, pulumi.ResourceOptions(parent=self))
        child = pulumi.ResourceOptions(parent=self, provider=keeper)
        counts = {kind: getattr(topology.secrets.rotations, kind) for kind in KINDS}
        made = RotatedSecrets("rotated-secrets", counts, secrets, child)
        all_of = {"tokens": made.tokens} | {f"{kind}Pairs": getattr(made, f"{kind}Pairs") for kind in AUTHORITIES}
        rotation = Rotation("rotation", {**counts, **all_of, **_machines(topology, record)}, child)

        known = pulumi.Output.all(**all_of, talos=made.talosClient, kubernetes=made.kubernetesClient, by=rotation.urn)
        both = pulumi.Output.all(known, secrets.credentials)
        self.bundle = pulumi.Output.secret(secrets.bundle.apply(lambda first: known.apply(partial(_bundle, first))))
        self.credentials = pulumi.Output.secret(both.apply(lambda found: _credentials(found[0], found[1])))
        self.client_configuration = {
            "ca_certificate": pulumi.Output.unsecret(self.credentials.apply(lambda own: _base64(own.ca))),
            "client_certificate": pulumi.Output.unsecret(self.credentials.apply(lambda own: _base64(own.crt))),
            "client_key": self.credentials.apply(lambda own: _base64(own.key)),
        }
        self._known = known
        self.register_outputs({})

    def kubeconfig(self, first: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return the administrator's kubeconfig, which is made once, with a certificate of the newest CA."""
        both = pulumi.Output.all(self._known, first)
        return pulumi.Output.secret(both.apply(lambda found: _kubeconfig(*found)))


class RotatedSecrets(pulumi.CustomResource):
    """Every CA and bootstrap token that the cluster had and has: a resource of this project's own provider.

    It has clients of the newest CAs too.
    """

    talosPairs: pulumi.Output[list[Pair]]  # noqa: N815 - the names of its properties
    kubernetesPairs: pulumi.Output[list[Pair]]  # noqa: N815
    talosClient: pulumi.Output[Pair]  # noqa: N815
    kubernetesClient: pulumi.Output[Pair]  # noqa: N815
    tokens: pulumi.Output[list[str] | None]
    """None where it was made before tokens could be rotated."""

    def __init__(
        self, name: str, counts: dict[str, int], secrets: MachineSecrets, opts: pulumi.ResourceOptions
    ) -> None:
        """Begin with those of the machine secrets."""
        outputs = ["tokens", *(f"{kind}{part}" for kind in AUTHORITIES for part in ("Pairs", "Client"))]
        first = {
            "talosFirst": secrets.bundle.apply(lambda bundle: asdict(bundle.os)),
            "kubernetesFirst": secrets.bundle.apply(lambda bundle: asdict(bundle.k8s)),
            "tokenFirst": secrets.bundle.apply(lambda bundle: bundle.bootstrap_token),
        }
        options = pulumi.ResourceOptions(protect=True, additional_secret_outputs=outputs)
        properties = {**counts, **first, **dict.fromkeys(outputs)}
        super().__init__(
            f"{PACKAGE}:index:RotatedSecrets", name, properties, pulumi.ResourceOptions.merge(opts, options)
        )


class Rotation(pulumi.CustomResource):
    """That all machines have them: a resource of this project's own provider."""

    def __init__(self, name: str, properties: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        """Take how often which was rotated, all of them, and the machines."""
        super().__init__(f"{PACKAGE}:index:Rotation", name, properties, opts)


def is_rotation_due(topology: Topology, record: Record) -> bool:
    """Tell whether the stack file asks for a rotation that has not reached all nodes."""
    wanted = topology.secrets.rotations
    return any(getattr(wanted, kind) != record.rotated.get(kind, 0) for kind in KINDS)


def _machines(topology: Topology, record: Record) -> dict[str, Any]:
    """Return those that have a configuration, as it is on record: a new one gets the newest secrets with its first."""
    staying = {node.name for node in topology.nodes}
    found: dict[str, Any] = {"controlPlanes": [], "workers": [], "timeout": topology.rollout.timeout}
    for name, node in sorted(record.nodes.items()):
        entry = {"node": name, "address": node.address, "leaves": name not in staying}
        found["controlPlanes" if node.is_controlplane else "workers"].append(entry)
    return found


def _bundle(first: Bundle, known: dict[str, Any]) -> Bundle:
    return replace(
        first,
        bootstrap_token=(known["tokens"] or [first.bootstrap_token])[-1],
        k8s=KeyPair(**known["kubernetesPairs"][-1]),
        os=KeyPair(**known["talosPairs"][-1]),
    )


def _credentials(known: dict[str, Any], first: Credentials) -> Credentials:
    client = known["talos"]
    if not client:
        return first
    return Credentials(*(pem.encode() for pem in (known["talosPairs"][-1]["crt"], client["crt"], client["key"])))


def _kubeconfig(known: dict[str, Any], first: str) -> str:
    client = known["kubernetes"]
    if not client:
        return first
    authority = known["kubernetesPairs"][-1]["crt"]
    return Identity(*(pem.encode() for pem in (authority, client["crt"], client["key"]))).put_into(first)


def _base64(pem: bytes) -> str:
    return base64.b64encode(pem).decode()
