"""Make sure that the Talos nodes can take over a kubeadm machine's labels, pods and API server."""

import json
from collections.abc import Collection, Sequence

from talos_stacks.clients.kubernetes import Client, KubernetesError, Node, nodes, unless_not_found
from talos_stacks.clients.kubernetes.config_maps import SAVED_LABELS, merge_data, read_data
from talos_stacks.clients.kubernetes.nodes import REGION_LABEL, ZONE_LABEL
from talos_stacks.clients.talos import CredentialsError, TalosError
from talos_stacks.clients.talos.pool import ClientPool
from talos_stacks.lifecycle.health.polling import WaitOptions, poll_until, warn
from talos_stacks.lifecycle.health.unmet import Unmet
from talos_stacks.lifecycle.inspection.node_marks import COPIED
from talos_stacks.lifecycle.node.kubernetes_node import poll_api
from talos_stacks.lifecycle.node.pod_network import wait_for_pod_network
from talos_stacks.lifecycle.node.spec import NodeRef
from talos_stacks.lifecycle.workload.spec import SKIP, is_skipped

_CSI_NODES = "/apis/storage.k8s.io/v1/csinodes"
_MACHINE_PREFIXES = (
    "kubernetes.io/hostname",
    "kubernetes.io/arch",
    "kubernetes.io/os",
    "beta.kubernetes.io/",
    "feature.node.kubernetes.io/",
)
_CLOUD_PREFIXES = ("topology.", "failure-domain.", "node.kubernetes.io/instance-type")
_PLACEMENT = (REGION_LABEL, ZONE_LABEL)
"""A cloud controller or the user sets these. Proxmox VE's CSI driver lists them as its own, but only reads them."""
_DISCOVERED = "nfd.node.kubernetes.io/feature-labels"
"""The annotation in which Node Feature Discovery lists its labels, including those that describe a GPU."""


async def save_labels(api: Client, old: Node, successor: str, configured: Collection[str]) -> None:
    """Store the labels that the successor inherits. Raises KubernetesError.

    ``configured`` are the labels in its machine config. Talos would not overwrite a value that is there first.

    A kubelet may not give its own Node a label such as a role. At a reused address, the old Node is also gone before
    the new one exists, and the update may be interrupted in between. So a ConfigMap keeps the labels of each successor.
    """
    excluded = {*configured, *old.annotations.get(_DISCOVERED, "").split(","), *await _csi_labels(api, old)}
    prefixes = (*_MACHINE_PREFIXES, *_CLOUD_PREFIXES) if old.provider_id else _MACHINE_PREFIXES
    labels = {key: value for key, value in old.labels.items() if key not in excluded and not key.startswith(prefixes)}
    await merge_data(api, SAVED_LABELS, {successor: json.dumps(labels, sort_keys=True)})


async def copy_labels(api: Client, node: Node, successor: str) -> None:
    """Give a successor's Node the saved labels that it lacks, once. Raises KubernetesError."""
    if COPIED in node.annotations:
        return
    if saved := (await read_data(api, SAVED_LABELS)).get(successor):
        missing = {key: value for key, value in json.loads(saved).items() if key not in node.labels}
        await nodes.label(api, node.name, missing, COPIED)


async def _csi_labels(api: Client, old: Node) -> list[str]:
    """Return the labels that CSI drivers have set. A driver cannot register on a Node that has another value."""
    with unless_not_found():
        drivers = (await api.get(f"{_CSI_NODES}/{old.name}"))["spec"].get("drivers") or ()
        return [key for driver in drivers for key in driver.get("topologyKeys") or () if key not in _PLACEMENT]
    return []


_SECRETS = "/api/v1/namespaces/kube-system/secrets"
_TOKEN = "/api/v1/namespaces/kube-system/serviceaccounts/default/token"  # noqa: S105 - a path
_REVIEWS = "/apis/authentication.k8s.io/v1/tokenreviews"
_PROBE_NAME = "talos-stacks-trial"
_ISSUER_HINT = "both need kubeadm's sa.key, issuer and audiences; `talos-stacks kubeadm transcribe` writes the patch"
_ENCRYPTION_HINT = (
    "each must be able to read what the other writes: set apiServer.encryption to `reads` (`none` before Talos 1.14),"
    " or use kubeadm's keys if it has any (docs/how-to/migrate-from-kubeadm.md#encrypted-clusters)"
)


async def wait_until_interoperable(
    old: NodeRef, new: NodeRef, client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """Wait until each API server accepts the other's tokens and reads the other's Secrets. Raises NotReady."""
    waiting_for = f"the API servers on {new.name} and {old.name} to interoperate"

    async def probe() -> Unmet | None:
        try:
            async with await _client(client_pool, old) as kubeadm, await _client(client_pool, new) as talos:
                directions = [(kubeadm, talos, old.name, new.name), (talos, kubeadm, new.name, old.name)]
                for check, hint in ((_check_token, _ISSUER_HINT), (_check_secret, _ENCRYPTION_HINT)):
                    for direction in directions:
                        if problem := await check(*direction):
                            return Unmet(problem, hint, waiting_for)
        except (KubernetesError, TalosError, CredentialsError) as error:
            return Unmet(str(error), "check both API servers", waiting_for)
        return None

    await poll_until(new, probe, wait_options)


async def _client(client_pool: ClientPool, machine: NodeRef) -> Client:
    return Client(client_pool.kubernetes_url(machine), await client_pool.kubernetes_context(machine))


async def _check_token(issuer: Client, reviewer: Client, issuer_name: str, reviewer_name: str) -> str:
    token = (await issuer.post(_TOKEN, {"spec": {"expirationSeconds": 600}}))["status"]["token"]
    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": {"token": token}}
    is_accepted = (await reviewer.post(_REVIEWS, review))["status"].get("authenticated")
    return "" if is_accepted else f"{reviewer_name} rejects a service account token from {issuer_name}"


async def _check_secret(writer: Client, reader: Client, writer_name: str, reader_name: str) -> str:
    """Write a Secret through one server and read it through the other. Replaces one left by an interrupted check."""
    await _delete(writer)
    await writer.post(_SECRETS, {"metadata": {"name": _PROBE_NAME}, "stringData": {"written": "by one of two"}})
    try:
        await reader.get(f"{_SECRETS}/{_PROBE_NAME}")
    except KubernetesError as error:
        if error.status is None:
            raise
        return f"{reader_name} cannot read a Secret written by {writer_name}: {error.message}"
    finally:
        await _delete(writer)
    return ""


async def _delete(client: Client) -> None:
    with unless_not_found():
        await client.delete(f"{_SECRETS}/{_PROBE_NAME}")


_WAITING_FOR = "the successor to accept pods"
_JOIN_HINT = (
    "the node joins with kubeadm's bootstrap token, which may have expired, through an API server whose certificate"
    " must also be valid for localhost"
)
_CLOUD_HINT = "see the log of the cloud controller manager, which finds a Node's server by its name"
_STOP = "no further kubeadm machine is removed until you fix that and run the update again"


async def wait_for_successor(
    successor: NodeRef, control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """Wait until a node has a Node that is ready and initialized by the cloud. Raises NotReady and KubernetesError.

    The Node gets the labels of its predecessor as soon as it registers, while it is still tainted as not ready.
    """

    async def check(api: Client) -> Unmet | None:
        node = await nodes.node_at(api, successor.address, successor.name)
        if node is None or node.is_foreign:
            hint = f"see `talosctl -n {successor.address} logs kubelet`; {_JOIN_HINT}"
            return _unmet("its Node is not registered", hint)
        await copy_labels(api, node, successor.name)
        return _find_obstacle(node)

    await poll_api(client_pool, control_planes, successor, wait_options, check)


async def wait_until_connected(
    successors: Sequence[NodeRef], control_planes: Sequence[NodeRef], client_pool: ClientPool, wait_options: WaitOptions
) -> None:
    """After `wait_for_successor`, wait until the pod network of these nodes works. Raises NotReady."""
    if is_skipped():
        warn(wait_options.report, f"not checking the pod network of {successors[-1].name}, because {SKIP} is set")
    else:
        await wait_for_pod_network(successors, control_planes, client_pool, wait_options, _STOP)


def _find_obstacle(node: Node) -> Unmet | None:
    if not node.is_initialized:  # This comes first, because a CNI can need the addresses that the cloud sets.
        return _unmet("the cloud has not initialized its Node", _CLOUD_HINT)
    if not node.ready:
        return _unmet("its Node is not ready", f"see `kubectl describe node {node.name}`, and the CNI's pod there")
    return None


def _unmet(seen: str, hint: str) -> Unmet:
    return Unmet(seen, f"{hint}; {_STOP}", _WAITING_FOR)
