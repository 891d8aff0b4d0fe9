"""The time limits of the boot images on every platform, and OpenStack's downloads."""

import os
from pathlib import Path

import pytest
from pulumi.runtime.rpc import UNKNOWN

from talos_stacks.simulator.fake_providers.openstack.storage import Image
from tests.components.mocked import requests
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.sites import SECRETS, Site
from tests.e2e.support.small import small_cluster

pytestmark = pytest.mark.slow

LIMITS = pytest.mark.parametrize(("rollout", "seconds"), [({}, 3600), ({"timeout": 7200}, 7200)])


def registered(platform, kind, **keys):
    found = requests(small_cluster(platform) | keys, secrets=SECRETS, preview=True)
    (request,) = (request for (other, _), request in found.items() if other == kind)
    return request


@LIMITS
@pytest.mark.parametrize(
    ("platform", "kind"), [("scaleway", "Snapshot"), ("scaleway", "Image"), ("openstack", "Image")]
)
def test_image_import_may_take_an_hour_or_the_rollout_timeout(platform, kind, rollout, seconds):
    assert registered(platform, kind, rollout=rollout).customTimeouts.create == f"{seconds}s"


@LIMITS
def test_proxmox_download_may_take_an_hour_or_the_rollout_timeout(rollout, seconds):
    assert registered("proxmox", "File", rollout=rollout).object["uploadTimeout"] == seconds


def test_saved_plan_does_not_fix_the_folder_of_a_download():
    assert registered("openstack", "Image").object["imageCachePath"] == UNKNOWN


def test_each_update_downloads_into_a_new_folder_and_deletes_it(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    downloads = tmp_path / "cache/talos-stacks/image-downloads"
    for name in ("killed-long-ago", "another-update"):
        (downloads / name).mkdir(parents=True)
    os.utime(downloads / "killed-long-ago", (0, 0))
    folders, create = [], Image.create

    async def download(self, planned, inputs):
        folders.append(Path(planned["imageCachePath"]))
        folders[-1].mkdir()
        (folders[-1] / "image.img").write_text("the start of an image")
        return await create(self, planned, inputs)

    monkeypatch.setattr(Image, "create", download)
    stack, raw = Deployment(Site("openstack", tmp_path)), small_cluster("openstack")
    stack.up(raw)
    assert stack.up(raw) == []
    stack.destroy()
    stack.up(raw)
    assert len(set(folders)) == 2 and {folder.parent for folder in folders} == {downloads}
    assert [folder.name for folder in downloads.iterdir()] == ["another-update"]
