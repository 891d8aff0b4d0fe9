"""Keep a config apply from reverting, unnoticed, a Kubernetes upgrade or an edit that was made outside Pulumi."""

import pulumi

from talos_stacks.clients.talos import Credentials, TalosError
from talos_stacks.clients.talos.kubernetes_images import images
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.health.polling import WaitOptions, label
from talos_stacks.machineconfig.manual_edits import edited_paths


async def check_image_drift(
    node: Addressable,
    applied: str,
    desired: str,
    credentials: Credentials,
    wait_options: WaitOptions,
    *,
    is_staged: bool = False,
) -> None:
    """Raise ``pulumi.RunError`` if the node runs a Kubernetes image that is in neither config. Warn about other edits.

    The apply would change all components at once, by any number of minor versions. A node that cannot report its
    config passes, because the apply may be what repairs it.
    """
    try:
        async with wait_options.client_pool(credentials) as client_pool:
            client = await client_pool.client(node)
            running = stored = await client.machine_configuration()
            if is_staged:  # the active config is then older than the applied one
                stored = (await client.machine_configurations()).get("persistent", running)
    except TalosError:
        return
    if running not in (applied, desired):
        _check_images(node, applied, running, desired)
    if paths := edited_paths(applied, stored, desired):
        pulumi.log.warn(f"{label(node)}: this config reverts changes that were made outside Pulumi: {', '.join(paths)}")


def _check_images(node: Addressable, applied: str, running: str, desired: str) -> None:
    old, new = images(applied), images(desired)
    drifted = [name for name, image in images(running).items() if image not in (old.get(name), new.get(name, image))]
    if drifted:
        raise pulumi.RunError(
            f"{label(node)}: runs a different image of {', '.join(drifted)} than the Pulumi state records, and applying"
            " the config would revert that in one step; set versions.kubernetes to the running version, or run"
            " `talos-stacks up --refresh` to go back by a patch release"
        )
