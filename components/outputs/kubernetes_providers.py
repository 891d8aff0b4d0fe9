"""Warn before a new kubeconfig makes pulumi-kubernetes replace the user's objects.

That provider asks for its own replacement if the server or the CA in its kubeconfig changes, or if the kubeconfig is
unknown. Only a ``clusterIdentifier`` that the state already has prevents that (``DiffConfig`` in its provider.go).
"""

import pulumi

from talos_stacks.clients.talos.kubernetes import server_and_ca
from talos_stacks.pulumi_state import StateIndex, tokens, urn_name
from talos_stacks.pulumi_state.resource_outputs import decode_resources

from ..runtime.own_stack import read_resource_outputs
from .unknown import NewCredentials

_PROVIDER = "pulumi:providers:kubernetes"
_MANUAL = "docs/how-to/library.md#keep-your-kubernetes-objects"
_FIX = f"first set `cluster_identifier` on the provider to a constant, in an update without this change ({_MANUAL})"


def warn_of_replacements(state: StateIndex, kubeconfig: pulumi.Output[str], credentials: NewCredentials) -> None:
    """Compare the kubeconfig with the one in the state of ``Cluster``, and name each provider that is replaced."""
    cluster = state.only(tokens.CLUSTER)
    if cluster and (old := cluster.output("kubeconfig")):
        _: pulumi.Output[None] = kubeconfig.apply(lambda new: _compare(old, new, credentials))


async def _compare(old: str, new: str, credentials: NewCredentials) -> None:
    server, ca = server_and_ca(old)
    new_server, new_ca = server_and_ca(new)
    if "kubernetes" in credentials.cas or new_ca != ca:
        await _warn("a new CA", ca)
    elif new_server != server:
        await _warn(f"the server {new_server}", ca, server)
    elif credentials.is_renewed(new) and pulumi.runtime.is_dry_run():
        for name in await _unidentified_providers(ca):
            pulumi.log.warn(
                f'Kubernetes provider "{name}": the preview shows a replacement, because the renewed kubeconfig is not'
                f" known yet; the renewal itself replaces nothing. Set `cluster_identifier` on the provider ({_MANUAL})"
            )


async def _warn(change: str, ca: str, server: str = "") -> None:
    for name in await _unidentified_providers(ca, server):
        pulumi.log.warn(
            f'Kubernetes provider "{name}": its kubeconfig gets {change}, so Pulumi replaces all its objects, and a'
            f" replaced Namespace loses everything in it; {_FIX}"
        )
    pulumi.log.info(
        f"the kubeconfig gets {change}: a Kubernetes provider in another stack then replaces its objects, unless it"
        f" already has a `cluster_identifier` ({_MANUAL})"
    )


async def _unidentified_providers(ca: str, server: str = "") -> list[str]:
    """Name the stack's providers that have no identifier, and use this CA and, if one is given, this server."""
    try:
        # A state migration sees only the cluster's own resources. This function of Pulumi's returns the whole stack.
        result = await read_resource_outputs()
    except Exception as error:  # the SDK raises a plain Exception
        pulumi.log.warn(f"could not check whether each Kubernetes provider has a `cluster_identifier`: {error}")
        return []
    names = []
    for resource in decode_resources(result):
        if resource.type == _PROVIDER and not resource.output("clusterIdentifier"):
            used_server, used_ca = server_and_ca(str(resource.output("kubeconfig")))
            if used_ca == ca and server in ("", used_server):
                names.append(urn_name(resource.urn))
    return sorted(names)
