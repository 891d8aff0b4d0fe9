"""Verify that a Talos API server and a kubeadm API server interoperate, before the kubeadm one is removed."""

from talos_stacks.clients.kubernetes import Client, KubernetesError, unless_not_found
from talos_stacks.clients.talos import CredentialsError, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.conditions import Unmet
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until
from talos_stacks.lifecycle.node.spec import NodeRef

_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_TOKEN = "/api/v1/namespaces/kube-system/serviceaccounts/default/token"  # noqa: S105 - a path
_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
_PROBE_NAME = "talos-stacks-trial"
_ISSUER_HINT = "both need kubeadm's sa.key, issuer and audiences; `talos-stacks kubeadm transcribe` writes the patch"
_ENCRYPTION_HINT = (
    "each must be able to read what the other writes: set `apiServer: { encryption: none }` until the last kubeadm"
    " control plane is gone, or use kubeadm's key (docs/how-to/migrate-from-kubeadm.md#what-talos-does-differently)"
)


async def wait_until_interoperable(
    old: NodeRef, new: NodeRef, client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """Wait until each API server accepts the other's tokens and reads the other's Secrets. Raises NotReady."""
    waiting_for = f"the API servers on {new.name} and {old.name} to interoperate"

    async def probe() -> Unmet | None:
        try:
            async with await _client(client_pool, old) as kubeadm, await _client(client_pool, new) as talos:
                unmet = await _check_tokens(kubeadm, talos, old.name, new.name) or await _check_secrets(
                    kubeadm, talos, old, new
                )
        except (KubernetesError, TalosError, CredentialsError) as error:
            return Unmet(str(error), "check both API servers", waiting_for)
        return unmet and Unmet(*unmet, waiting_for)

    await poll_until(new, probe, wait_options)


async def _client(client_pool: ClientPool, machine: NodeRef) -> Client:
    return Client(client_pool.kubernetes_url(machine), await client_pool.kubernetes_context(machine))


async def _check_tokens(kubeadm: Client, talos: Client, old: str, new: str) -> tuple[str, str] | None:
    for issuer, reviewer, names in ((kubeadm, talos, (old, new)), (talos, kubeadm, (new, old))):
        token = (await issuer.post(_TOKEN, {"spec": {"expirationSeconds": 600}}))["status"]["token"]
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        if not (await reviewer.post(_REVIEWS, review))["status"].get("authenticated"):
            return f"{names[1]} rejects a service account token from {names[0]}", _ISSUER_HINT
    return None


async def _check_secrets(kubeadm: Client, talos: Client, old: NodeRef, new: NodeRef) -> tuple[str, str] | None:
    """Write a Secret through each server and read it through the other. Replaces one left by an interrupted check."""
    for writer, reader, names in ((kubeadm, talos, (old, new)), (talos, kubeadm, (new, old))):
        await _delete(writer)
        await writer.post(_SECRETS, {"metadata": {"name": _PROBE_NAME}, "stringData": {"written": "by one of two"}})
        try:
            await reader.get(f"{_SECRETS}/{_PROBE_NAME}")
        except KubernetesError as error:
            if error.status is None:
                raise
            return f"{names[1].name} cannot read a Secret written by {names[0].name}: {error.message}", _ENCRYPTION_HINT
        finally:
            await _delete(writer)
    return None


async def _delete(client: Client) -> None:
    with unless_not_found():
        await client.delete(f"{_SECRETS}/{_PROBE_NAME}")
