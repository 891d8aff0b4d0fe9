"""The kubeconfigs that a cluster exports, and the guard for the Kubernetes providers that use them.

pulumi-kubernetes asks for its own replacement if the server or the CA in its kubeconfig changes, or if that is
unknown. Only a ``clusterIdentifier`` that the state already has prevents that (``DiffConfig`` in its provider.go). So a
transform that adds one would come too late for this update, and would change the provider in every earlier one.
"""

import shlex
from collections.abc import Mapping

import pulumi

from talos_stacks.clients.talos.kubernetes import server_and_ca
from talos_stacks.core import tokens
from talos_stacks.engine.invocation import is_targeted, replace_targets
from talos_stacks.machinery import Bundle
from talos_stacks.machinery.clients import kubeconfig_for
from talos_stacks.state import StateIndex, StateResource
from talos_stacks.state.resource import decode_resources
from talos_stacks.topology import Oidc, Topology
from talos_stacks.topology.port_forwards import permanent_forward

from .runtime.sdk import is_dry_run, read_resource_outputs
from .runtime.unknown import NewCredentials, hide_substitutes

_SCOPES = {"email": "email", **dict.fromkeys(("name", "nickname", "preferred_username"), "profile")}
"""The scope that requests a standard claim, from OpenID Connect Core, section 5.4."""
_PACKAGE = "kubernetes"
_MANUAL = "docs/how-to/library.md#keep-your-kubernetes-objects"
_NEW_CA = "a new CA"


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


def oidc_kubeconfig(topology: Topology, oidc: Oidc, bundle: pulumi.Output[Bundle]) -> pulumi.Output[str]:
    """Return a kubeconfig with the current Kubernetes CA certificate, whose user gets its token from kubelogin."""
    scopes = dict.fromkeys(filter(None, (_SCOPES.get(oidc.username_claim or ""), *oidc.extra_scopes)))
    plugin = {
        "apiVersion": "client.authentication.k8s.io/v1",
        "command": "kubectl",
        "args": [
            "oidc-login",
            "get-token",
            f"--oidc-issuer-url={oidc.issuer}",
            f"--oidc-client-id={oidc.client_id}",
            *(f"--oidc-extra-scope={scope}" for scope in scopes),
        ],
        "interactiveMode": "IfAvailable",
    }
    return public_kubeconfig(topology, bundle, "oidc", {"exec": plugin})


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
    elif credentials.is_renewed(new) and is_dry_run():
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
