"""Keep a config apply from reverting, unnoticed, a Kubernetes upgrade or an edit that was made outside Pulumi."""

import pulumi

from talos_stacks.clients.talos import Credentials
from talos_stacks.clients.talos.machine_config import images
from talos_stacks.clients.talos.pool import Addressable
from talos_stacks.lifecycle.health.polling import WaitOptions, assume, label
from talos_stacks.lifecycle.node.config_markers import wait_for_configs
from talos_stacks.machineconfig.manual_edits import edited_paths
from talos_stacks.state.deployed import AppliedConfig


async def check_image_drift(
    node: Addressable, applied: AppliedConfig, desired: str, credentials: Credentials, wait_options: WaitOptions
) -> None:
    """Raise ``pulumi.RunError`` if the node runs a Kubernetes image that is in neither config. Warn about other edits.

    The apply would change all components at once, by any number of minor versions. A node that answers with an error
    passes with a warning, because the apply may be what repairs it. Raises NotReady if the node does not answer.
    """
    answer = await wait_for_configs(node, credentials, wait_options)
    consequence = f"{label(node)}: its config is unreadable, so this one may revert changes made outside Pulumi"
    configs = assume(answer, {}, wait_options.report, consequence)
    running = configs.get("v1alpha1")
    if running is None:
        return
    # A staged config is not active yet.
    stored = configs.get("persistent", running) if applied.mode == "staged" else running
    if running not in (applied.text, desired):
        _check_images(node, applied.text, running, desired)
    if paths := edited_paths(applied.text, stored, desired):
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
