"""Explain a failed image pull, and tell an unreachable registry from an unreachable node."""

from talos_stacks.clients.talos.errors import NO_RESPONSE, Code, TalosError
from talos_stacks.clients.talos.models import Stage
from talos_stacks.clients.talos.pool import Addressable, ClientPool
from talos_stacks.releases.versions import ImageRef

LATER_CHANGES_HINT = (
    "other changes in the files reach the nodes only after an upgrade; if it needs one of them, run `up` without the"
    " upgrade first (docs/reference/upgrades.md#changes-that-an-upgrade-needs)"
)


async def explain_failed_pull(client_pool: ClientPool, machine: Addressable, image: str, error: TalosError) -> str:
    """Return why a node cannot pull an image, or an empty string if the node itself is unreachable or rebooting.

    Up to 1.13, Talos retries every failure but "not found" for 20 minutes and reports nothing meanwhile. A DNS,
    firewall, TLS or login problem therefore shows as a call that times out, or that a proxy cuts for being idle.
    """
    if error.code not in NO_RESPONSE:
        return f"cannot pull {image}: {error.message.replace(image, 'IMAGE')}"  # containerd repeats the reference
    try:
        stage = (await (await client_pool.client(machine)).machine_status()).stage
    except TalosError:
        return ""
    if error.code is Code.DEADLINE_EXCEEDED and not stage.is_going_down:
        problem = "the pull timed out, although the node answers"
    elif stage is Stage.RUNNING:
        problem = f"the pull was cut off, although the node answers ({error.message})"
    else:
        return ""
    return f"cannot pull {image}: {problem}; {registry_hint(machine, image)}"


def registry_hint(machine: Addressable, image: str) -> str:
    """Return how to find out why a node's pull does not finish."""
    registry = ImageRef.parse(image).registry
    return (
        f"check that the node can reach {registry} or its mirror (DNS, firewall, TLS, credentials);"
        f" `talosctl -n {machine.address} dmesg` shows why each attempt failed"
    )
