"""Rotate a cluster's CAs and bootstrap token."""

from collections.abc import Collection, Mapping
from dataclasses import asdict, replace
from functools import partial
from typing import Any

import pulumi
from pulumiverse_talos import machine

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.kubernetes import Identity
from talos_stacks.core import tokens
from talos_stacks.core.machine_identity import Roster
from talos_stacks.lifecycle.node_removal.spec import ROSTER
from talos_stacks.lifecycle.rollout.order import by_zone
from talos_stacks.lifecycle.rotation.spec import ALREADY_ROTATED
from talos_stacks.machinery import Bundle, KeyPair
from talos_stacks.machinery.secrets import encode_pem
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.resource import CA_KINDS, CLIENT_CA_KINDS, ETCD, KINDS
from talos_stacks.topology import Topology

from ..machine_secrets import MachineSecrets
from ..resources.node import route_config
from ..runtime.providers import PACKAGE

Pair = dict[str, str]
"""``crt`` and ``key`` in PEM format. A client pair is empty while the original client certificate is still valid."""


class SecretsRotation(pulumi.ComponentResource):
    """Generates new CAs and bootstrap tokens, and rolls them out to all nodes.

    It has the outputs of ``MachineSecrets``, with the newest secrets. They resolve only once every node has those, so
    everything that contacts a node runs after the rotation. New secrets are saved in the state, and protected from
    deletion, before the first node gets them.
    """

    bundle: pulumi.Output[Bundle]
    client_configuration: machine.ClientConfigurationArgsDict
    credentials: pulumi.Output[Credentials]

    def __init__(
        self,
        topology: Topology,
        secrets: MachineSecrets,
        state: DeployedState,
        opts: pulumi.ResourceOptions,
        *,
        is_rebuilding: bool = False,
        roster: Roster | None = None,
        gone: Collection[str] = (),
    ) -> None:
        """``secrets`` are the original secrets, and ``state`` has the nodes that get the new ones.

        While a lost state ``is_rebuilding``, ``secrets`` are those after all counted rotations. The nodes that are
        ``gone``, or are replaced in this update, are skipped if they do not respond, and get the new secrets when they
        rejoin.
        """
        super().__init__(tokens.SECRETS_ROTATION, "secrets-rotation", None, opts)
        # This needs its own provider, because the cluster's provider is configured with the rotated credentials.
        provider = pulumi.ProviderResource(PACKAGE, "rotation", route_config(), pulumi.ResourceOptions(parent=self))
        child = pulumi.ResourceOptions(parent=self, provider=provider)
        counts = {kind: getattr(topology.secrets.rotations, kind) for kind in KINDS}
        inputs: dict[str, int | str] = {**counts, "contract": str(topology.versions.contract)}
        if is_rebuilding:
            inputs[ALREADY_ROTATED] = True
        rotated = RotatedSecrets("rotated-secrets", inputs, secrets, child)
        cas = CA_KINDS if counts[ETCD] else CLIENT_CA_KINDS  # The resource in an older state has no etcd CA.
        history = {"tokens": rotated.tokens} | {f"{ca}Pairs": getattr(rotated, f"{ca}Pairs") for ca in cas}
        nodes = _node_inputs(topology, state, gone) | ({ROSTER: roster.text} if roster else {})
        rotation = pulumi.CustomResource(tokens.ROTATION, "rotation", {**counts, **history, **nodes}, child)

        # The URN of the Rotation delays these values until the rollout is done.
        self._rotated = values = pulumi.Output.all(
            **history, talos=rotated.talosClient, kubernetes=rotated.kubernetesClient, after=rotation.urn
        )
        bundle: pulumi.Output[Bundle] = secrets.bundle.apply(
            lambda original: values.apply(partial(_newest_bundle, original))
        )
        credentials = pulumi.Output.all(values, secrets.credentials).apply(lambda args: _newest_credentials(*args))
        self.bundle, self.credentials = pulumi.Output.secret(bundle), pulumi.Output.secret(credentials)
        self.client_configuration = {
            "ca_certificate": pulumi.Output.unsecret(
                self.credentials.apply(lambda admin: encode_pem(admin.ca.decode()))
            ),
            "client_certificate": pulumi.Output.unsecret(
                self.credentials.apply(lambda admin: encode_pem(admin.crt.decode()))
            ),
            "client_key": self.credentials.apply(lambda admin: encode_pem(admin.key.decode())),
        }
        self.register_outputs({})

    def kubeconfig(self, original: pulumi.Output[str]) -> pulumi.Output[str]:
        """Return the admin kubeconfig with a certificate from the newest CA. The original is fetched only once."""
        return pulumi.Output.secret(
            pulumi.Output.all(self._rotated, original).apply(lambda args: _newest_kubeconfig(*args))
        )


class RotatedSecrets(pulumi.CustomResource):
    """All past and current CAs and bootstrap tokens of the cluster, and client certificates from the newest CAs."""

    talosPairs: pulumi.Output[list[Pair]]  # noqa: N815 - these are the provider's property names
    kubernetesPairs: pulumi.Output[list[Pair]]  # noqa: N815
    etcdPairs: pulumi.Output[list[Pair]]  # noqa: N815
    talosClient: pulumi.Output[Pair]  # noqa: N815
    kubernetesClient: pulumi.Output[Pair]  # noqa: N815
    tokens: pulumi.Output[list[str] | None]
    """None if the resource predates token rotation."""

    def __init__(
        self, name: str, inputs: Mapping[str, int | str], secrets: MachineSecrets, opts: pulumi.ResourceOptions
    ) -> None:
        """``inputs`` has the counters and the contract. Each history starts with the value in ``secrets``."""
        outputs = ["tokens", *(f"{ca}Pairs" for ca in CA_KINDS), *(f"{ca}Client" for ca in CLIENT_CA_KINDS)]
        originals = {
            "talosFirst": secrets.bundle.apply(lambda bundle: asdict(bundle.os)),
            "kubernetesFirst": secrets.bundle.apply(lambda bundle: asdict(bundle.k8s)),
            "etcdFirst": secrets.bundle.apply(lambda bundle: asdict(bundle.etcd)),
            "tokenFirst": secrets.bundle.apply(lambda bundle: bundle.bootstrap_token),
        }
        options = pulumi.ResourceOptions(protect=True, additional_secret_outputs=outputs)
        properties = {**inputs, **originals, **dict.fromkeys(outputs)}
        super().__init__(tokens.ROTATED_SECRETS, name, properties, pulumi.ResourceOptions.merge(opts, options))


def _node_inputs(topology: Topology, state: DeployedState, gone: Collection[str]) -> dict[str, Any]:
    """List only the nodes in the state, zone by zone. A new node gets the newest secrets with its first config."""
    remaining = {node.name for node in topology.nodes if node.name not in gone}
    inputs: dict[str, Any] = {"controlPlanes": [], "workers": [], "timeout": topology.rollout.timeout}
    inputs["acceptQuorumLoss"] = topology.rollout.accept_quorum_loss
    ranks = {name: rank for rank, name in enumerate(by_zone(topology, (*topology.nodes, *topology.retiring)))}
    for name, node in sorted(state.nodes.items(), key=lambda item: (ranks.get(item[0], len(ranks)), item[0])):
        entry = {"node": name, "address": node.address, "leaves": name not in remaining}
        inputs["controlPlanes" if node.is_controlplane else "workers"].append(entry)
    return inputs


def _newest_bundle(original: Bundle, rotated: dict[str, Any]) -> Bundle:
    return replace(
        original,
        bootstrap_token=(rotated["tokens"] or [original.bootstrap_token])[-1],
        k8s=KeyPair(**rotated["kubernetesPairs"][-1]),
        os=KeyPair(**rotated["talosPairs"][-1]),
        etcd=KeyPair(**rotated["etcdPairs"][-1]) if "etcdPairs" in rotated else original.etcd,
    )


def _newest_credentials(rotated: dict[str, Any], original: Credentials) -> Credentials:
    client = rotated["talos"]
    if not client:
        return original
    return Credentials(*(pem.encode() for pem in (rotated["talosPairs"][-1]["crt"], client["crt"], client["key"])))


def _newest_kubeconfig(rotated: dict[str, Any], original: str) -> str:
    client = rotated["kubernetes"]
    if not client:
        return original
    ca = rotated["kubernetesPairs"][-1]["crt"]
    return Identity(*(pem.encode() for pem in (ca, client["crt"], client["key"]))).put_into(original)
