"""Whether a control plane of Talos's serves a kubeadm cluster as kubeadm's own do: tried, before one of these goes."""

from talos_stacks.clients.kubernetes import Client, KubernetesError, unless_not_found
from talos_stacks.clients.talos import CredentialsError, TalosError
from talos_stacks.clients.talos.conditions import Unmet
from talos_stacks.clients.talos.polling import Patience, until_met
from talos_stacks.clients.talos.pool import Fleet
from talos_stacks.lifecycle.node.spec import Machine

_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_TOKEN = "/api/v1/namespaces/kube-system/serviceaccounts/default/token"  # noqa: S105 - a path
_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
_TRIAL = "talos-stacks-trial"
_TOKENS = "both need kubeadm's sa.key, issuer and audiences: `talos-stacks kubeadm transcribe` writes the patch"
_ENCRYPTION = (
    "both must read what either writes: `apiServer: { encryption: none }` until the last of kubeadm's is gone, or"
    " kubeadm's own key (docs/kubeadm.md, What Talos does differently)"
)


async def serves_alike(old: Machine, new: Machine, fleet: Fleet, patience: Patience) -> None:
    """Wait until each takes the other's tokens and reads the other's Secrets, at its own address. Raises NotReady."""
    waiting_for = f"{new.name} and {old.name} to serve alike"

    async def look() -> Unmet | None:
        try:
            async with await _client(fleet, old) as kubeadm, await _client(fleet, new) as talos:
                unmet = await _tokens(kubeadm, talos, old.name, new.name) or await _secrets(kubeadm, talos, old, new)
        except (KubernetesError, TalosError, CredentialsError) as error:
            return Unmet(str(error), "look at the API servers of both", waiting_for)
        return unmet and Unmet(*unmet, waiting_for)

    await until_met(new, look, patience)


async def _client(fleet: Fleet, machine: Machine) -> Client:
    return Client(fleet.kubernetes_url(machine), await fleet.kubernetes_context(machine))


async def _tokens(kubeadm: Client, talos: Client, old: str, new: str) -> tuple[str, str] | None:
    for giver, taker, names in ((kubeadm, talos, (old, new)), (talos, kubeadm, (new, old))):
        token = (await giver.post(_TOKEN, {"spec": {"expirationSeconds": 600}}))["status"]["token"]
        review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
        if not (await taker.post(_REVIEWS, review))["status"].get("authenticated"):
            return f"a service account's token of {names[0]} is refused by {names[1]}", _TOKENS
    return None


async def _secrets(kubeadm: Client, talos: Client, old: Machine, new: Machine) -> tuple[str, str] | None:
    """Let each write one, and the other read it. What an earlier trial left is written anew."""
    for writer, reader, names in ((kubeadm, talos, (old, new)), (talos, kubeadm, (new, old))):
        await _delete(writer)
        await writer.post(_SECRETS, {"metadata": {"name": _TRIAL}, "stringData": {"written": "by one of two"}})
        try:
            await reader.get(f"{_SECRETS}/{_TRIAL}")
        except KubernetesError as error:
            if error.status is None:
                raise
            return f"a Secret that {names[0].name} writes cannot be read by {names[1].name}: {error.said}", _ENCRYPTION
        finally:
            await _delete(writer)
    return None


async def _delete(client: Client) -> None:
    with unless_not_found():
        await client.delete(f"{_SECRETS}/{_TRIAL}")
