"""The folder into which the OpenStack provider downloads boot images before it uploads them.

The provider writes straight to a file's final name, and later reuses any file that is not empty
(``resourceImagesImageV2File`` in terraform-provider-openstack 3.4.0). In a folder that updates share, the rest of a
killed download would therefore become the boot image.
"""

import shutil
import time
import uuid
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import cast

import pulumi

from talos_stacks.core.environment import user_cache

from ...runtime.sdk_patches import at_end_of_run

_ABANDONED_SECONDS = 24 * 3600


def download_folder() -> pulumi.Input[str]:
    """Return a folder that only this update uses. The provider creates it, and the end of the update deletes it."""
    if pulumi.runtime.is_dry_run():  # A saved plan accepts any value in place of an unknown one.
        return cast(str, pulumi.UNKNOWN)
    # The folder for temporary files is often in memory, and a raw image has more than 4 GiB.
    folder = user_cache() / "image-downloads" / uuid.uuid4().hex
    at_end_of_run(partial(_delete_downloads, folder))
    return str(folder)


async def _delete_downloads(own: Path) -> None:
    """Delete this update's downloads, and the old ones of killed updates. Newer ones may belong to another stack."""
    for folder in own.parent.glob("*"):
        with suppress(OSError):  # Another update may be deleting it too.
            if folder == own or time.time() - folder.stat().st_mtime > _ABANDONED_SECONDS:
                shutil.rmtree(folder)
