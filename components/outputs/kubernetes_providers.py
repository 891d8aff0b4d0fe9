"""Reject a new kubeconfig that would make pulumi-kubernetes replace the user's objects.

That provider asks for its own replacement if the server or the CA in its kubeconfig changes, or if the kubeconfig is
unknown. Only a ``clusterIdentifier`` that the state already has prevents that (``DiffConfig`` in its provider.go). So a
transform that adds one would come too late for this update, and would change the provider in every earlier one.
"""

import shlex
from collections.abc import Mapping

import pulumi

from talos_stacks.clients.talos.kubernetes import server_and_ca
from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_targeted, replace_targets
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.resource import decode_resources

from ..runtime.own_stack import read_resource_outputs
from .unknown import NewCredentials

_PACKAGE = "kubernetes"
_MANUAL = "docs/how-to/library.md#keep-your-kubernetes-objects"
_NEW_CA = "a new CA"


async def check_providers(state: StateIndex, endpoints: Mapping[str, str], *, has_new_ca: bool) -> list[str]:
    """Return an error for each provider that a rotation or another endpoint would replace, before either begins.

    ``endpoints`` has the desired endpoint for each one in the applied configs.
    """
    server, ca = server_and_ca(_deployed_kubeconfig(state))
    if ca and has_new_ca:
        return await _errors(_NEW_CA, ca)
    if endpoints.get(server, server) != server:
        return await _errors(f"the server {endpoints[server]}", ca, server)
    return []


def guard_kubeconfig(
    state: StateIndex, kubeconfig: pulumi.Output[str], credentials: NewCredentials
) -> pulumi.Output[str]:
    """Return the kubeconfig as an output that fails instead of replacing a provider.

    This covers what `check_providers` cannot know, such as another way to reach the same endpoint.
    """
    old = _deployed_kubeconfig(state)
    return kubeconfig.apply(lambda new: _compare(old, new, credentials)) if old else kubeconfig


def _deployed_kubeconfig(state: StateIndex) -> str:
    cluster = state.only(tokens.CLUSTER)
    return str(cluster.output("kubeconfig") or "") if cluster else ""


async def _compare(old: str, new: str, credentials: NewCredentials) -> str:
    server, ca = server_and_ca(old)
    new_server, new_ca = server_and_ca(new)
    if "kubernetes" in credentials.cas or new_ca != ca:
        await _reject(_NEW_CA, ca)
    elif new_server != server:
        await _reject(f"the server {new_server}", ca, server)
    elif credentials.is_renewed(new) and pulumi.runtime.is_dry_run():
        for provider in await _unidentified_providers(ca):
            pulumi.log.warn(
                f'Kubernetes provider "{provider.name}": the preview shows a replacement, because the renewed'
                " kubeconfig is not known yet; the renewal itself replaces nothing. Set `cluster_identifier` on the"
                f" provider ({_MANUAL})"
            )
    return new


async def _reject(change: str, ca: str, server: str = "") -> None:
    if errors := await _errors(change, ca, server):
        raise pulumi.RunError("\n".join(errors))
    pulumi.log.info(
        f"the kubeconfig gets {change}: a Kubernetes provider in another stack then replaces its objects, unless it"
        f" already has a `cluster_identifier` ({_MANUAL})"
    )


async def _errors(change: str, ca: str, server: str = "") -> list[str]:
    return [
        f'Kubernetes provider "{provider.name}": its kubeconfig would get {change}, so Pulumi would replace all its'
        " objects, and a replaced Namespace loses everything in it; first set `cluster_identifier` on the provider to"
        " a constant, in an update without this change, or accept the loss with"
        f" `talos-stacks up --replace {shlex.quote(provider.urn)}` ({_MANUAL})"
        for provider in await _unidentified_providers(ca, server)
        if not is_targeted(provider.urn, replace_targets())
    ]


async def _unidentified_providers(ca: str, server: str = "") -> list[StateResource]:
    """Return the stack's providers that have no identifier, and use this CA and, if one is given, this server.

    Raises ``pulumi.RunError`` if the stack cannot be read.
    """
    try:
        # A state migration sees only the cluster's own resources. This function of Pulumi's returns the whole stack.
        resources = decode_resources(await read_resource_outputs())
    except Exception as error:  # the SDK raises a plain Exception
        raise pulumi.RunError(
            "the kubeconfig changes, and it is unknown whether that replaces the objects of a Kubernetes provider:"
            f" {error}; run the same command again once the stack's backend answers"
        ) from None
    if not any(resource.package == _PACKAGE for resource in resources):
        return []
    providers = []
    for resource in resources:
        if resource.type == tokens.PROVIDER_PREFIX + _PACKAGE and not resource.output("clusterIdentifier"):
            used_server, used_ca = server_and_ca(str(resource.output("kubeconfig")))
            if used_ca == ca and server in ("", used_server):
                providers.append(resource)
    return sorted(providers, key=lambda provider: provider.name)
