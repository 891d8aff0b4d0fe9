"""A kubeconfig without a secret, which Pulumi stores and shares in plaintext."""

from collections.abc import Mapping

import pulumi

from talos_stacks.machinery import Bundle
from talos_stacks.machinery.clients import kubeconfig_for
from talos_stacks.topology import Topology
from talos_stacks.topology.port_forwards import permanent_forward

from .unknown import hide_substitutes


def public_kubeconfig(
    topology: Topology, bundle: pulumi.Output[Bundle], user: str = "user", login: Mapping[str, object] | None = None
) -> pulumi.Output[str]:
    """Return a kubeconfig with the current Kubernetes CA certificate. The user's ``login`` must have no secret."""
    endpoint = topology.endpoint
    forward = permanent_forward(topology, endpoint.host, endpoint.port)
    server = f"https://{forward}" if forward else endpoint.url
    values = pulumi.Output.all(hide_substitutes(topology, server), bundle)
    text = values.apply(lambda pair: kubeconfig_for(topology.name, pair[0], pair[1].k8s.crt, user, login or {}))
    return pulumi.Output.unsecret(text)
