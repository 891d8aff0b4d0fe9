"""Keep secrets out of the Kubernetes images, which previews show and the state stores in plaintext."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding
from talos_stacks.machineconfig.config_images import kubernetes_images
from talos_stacks.machineconfig.final_config import FinalConfig
from talos_stacks.machineconfig.paths import leaves
from talos_stacks.machineconfig.placeholder import with_all_markers


def check_public_images(final: FinalConfig) -> Iterator[Finding]:
    """Reject a secret in the image of a Kubernetes component.

    The findings have no check id, so that they cannot be waived. A pull request may change the waivers.
    """
    for component, image in kubernetes_images(final.text).items():
        if (shown := with_all_markers(image)) == image:
            continue
        paths = (path for path, value in leaves(final.documents) if path[-1] == "image" and image in str(value))
        title, *keys = next(paths, ("",))
        finding = final.finding(
            f"the image of {component} contains a secret ({shown}), but previews and the state show images",
            "write the image without secret(), and put a registry's password into its auth settings",
            title=str(title),
            path=tuple(keys),
        )
        yield replace(finding, is_secret_image=True)
