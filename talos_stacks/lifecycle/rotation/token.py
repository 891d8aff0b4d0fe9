"""Rotate the bootstrap token: create its Secret, update the machine configs, then delete the old Secrets."""

from collections.abc import Awaitable, Callable, Sequence
from functools import partial

from talos_stacks.clients.kubernetes import Client, managers, unless_not_found
from talos_stacks.lifecycle.health.polling import WaitOptions
from talos_stacks.lifecycle.health.workload.spec import DEFAULT_WORKLOAD_CHECK, WorkloadCheck
from talos_stacks.lifecycle.manifests.run import retry_with_api
from talos_stacks.lifecycle.node.restart_gate import RollingRestart
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.rotation.apply import ConfigUpdater
from talos_stacks.lifecycle.rotation.steps import with_token
from talos_stacks.machinery.secrets import encode_pem

_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_TYPE = "bootstrap.kubernetes.io/token"
_GROUP = "system:bootstrappers:nodes"
"""The group that Talos's built-in manifests allow to join, and whose certificate requests they approve."""


async def rotate_token(
    tokens: Sequence[str],
    control_planes: Sequence[NodeRef],
    workers: Sequence[NodeRef],
    machines: ConfigUpdater,
    wait_options: WaitOptions,
    check: WorkloadCheck = DEFAULT_WORKLOAD_CHECK,
) -> None:
    """Switch the cluster to the last of ``tokens``, or resume doing so. Raises NotReady, TalosError and OperationError.

    Kubelets only need the token to join, but Talos restarts the kubelet and all static pods when it changes.
    """
    *old, new = tokens

    async def with_api(waiting_for: str, work: Callable[[Client], Awaitable[None]]) -> None:
        if running := machines.running(control_planes):
            hint = "see `talosctl health`, then run `up` again to resume"
            await retry_with_api(running, machines.newest, wait_options, waiting_for, work, hint)

    await with_api("a Secret with the new bootstrap token", partial(_create_secret, new))
    restart = RollingRestart(control_planes, workers, machines, wait_options, check)
    await restart.change_all(partial(with_token, new), "uses the new bootstrap token")
    await with_api("the old bootstrap tokens to be deleted", partial(_delete_secrets, old))


async def _create_secret(token: str, api: Client) -> None:
    """Create the same Secret as Talos would, so that Talos leaves it unchanged."""
    token_id, _, secret = token.partition(".")
    data = {
        "token-id": token_id,
        "token-secret": secret,
        "usage-bootstrap-authentication": "true",
        "auth-extra-groups": _GROUP,
    }
    manifest = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": _name(token), "namespace": "kube-system"},
        "type": _TYPE,
        "data": {key: encode_pem(value) for key, value in data.items()},
    }
    await api.apply(f"{_SECRETS}/{_name(token)}", manifest, managers.TALOS)


async def _delete_secrets(tokens: Sequence[str], api: Client) -> None:
    for token in tokens:
        with unless_not_found():
            await api.delete(f"{_SECRETS}/{_name(token)}")


def _name(token: str) -> str:
    return f"bootstrap-token-{token.partition('.')[0]}"
