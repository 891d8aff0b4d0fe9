"""Another bootstrap token for a living cluster: its Secret, then what machines join with, then the old ones go."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from talos_stacks.clients.kubernetes import Client, KubernetesError, managers, unless_not_found
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.lifecycle.manifests.errors import why
from talos_stacks.lifecycle.node.kubernetes_node import ready_api
from talos_stacks.lifecycle.node.restart_gate import RollingRestart
from talos_stacks.lifecycle.node.spec import Machine
from talos_stacks.lifecycle.rotation.apply import Reconfiguring
from talos_stacks.lifecycle.rotation.steps import with_token
from talos_stacks.machinery.secrets import encoded

_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_TYPE = "bootstrap.kubernetes.io/token"
_GROUP = "system:bootstrappers:nodes"
"""Whom Talos's own manifests let join, and approve."""


async def rotate_token(
    tokens: Sequence[str],
    planes: Sequence[Machine],
    workers: Sequence[Machine],
    machines: Reconfiguring,
    patience: Patience,
) -> None:
    """Bring the cluster to the last of all ``tokens`` that it had, wherever an earlier run left it.

    Kubelets only need it to join, but Talos restarts the kubelet and all static pods of a machine for a new one.
    Raises NotReady, TalosError and Refused.
    """
    *old, new = tokens

    async def ask(waiting_for: str, work: Callable[[Client], Awaitable[None]]) -> None:
        async def look() -> Unmet | None:
            try:
                api = await ready_api(machines.newest, there, there[-1], patience)
                await work(api)
            except KubernetesError as error:
                said = str(error) if error.status is None else why(error)
                return Unmet(said, "`talosctl health` says what is missing; `up` again goes on", waiting_for)
            return None

        if there := machines.running(planes):
            await until_met(there[0], look, patience)

    await ask("a Secret with the new bootstrap token", partial(_make, new))
    restart = RollingRestart(planes, workers, machines, patience)
    await restart.change_all(partial(with_token, new), "joins with the new bootstrap token from now on")
    await ask("the old bootstrap tokens to go", partial(_delete, old))


async def _make(token: str, api: Client) -> None:
    """Make what Talos would of the token, which then leaves it as it is."""
    public, _, secret = token.partition(".")
    data = {
        "token-id": public,
        "token-secret": secret,
        "usage-bootstrap-authentication": "true",
        "auth-extra-groups": _GROUP,
    }
    wanted = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": _name(token), "namespace": "kube-system"},
        "type": _TYPE,
        "data": {key: encoded(value) for key, value in data.items()},
    }
    await api.apply(f"{_SECRETS}/{_name(token)}", wanted, managers.TALOS)


async def _delete(tokens: Sequence[str], api: Client) -> None:
    for token in tokens:
        with unless_not_found():
            await api.delete(f"{_SECRETS}/{_name(token)}")


def _name(token: str) -> str:
    return f"bootstrap-token-{token.partition('.')[0]}"
