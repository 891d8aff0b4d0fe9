"""The Image Factory builds a boot image before Proxmox VE asks for it."""

from unittest.mock import Mock

import pulumi
import pytest

from talos_stacks.clients.image_factory import FactoryError
from talos_stacks.simulator.fake_providers.proxmoxve.store import Store
from tests.components.platforms.deployment import Deployment
from tests.components.platforms.proxmox import cluster
from tests.components.platforms.sites import Site


@pytest.fixture
def stack(tmp_path):
    return Deployment(Site("proxmox", tmp_path))


def downloaded(stack):
    return [file["url"] for file in Store(stack.site.path).read()["files"].values()]


def test_image_is_built_before_each_download_and_at_no_other_time(stack):
    files_at_build = []
    stack.build_image.side_effect = lambda url: files_at_build.append(downloaded(stack))
    stack.preview(cluster())
    assert files_at_build == []

    stack.up(cluster())
    (url,) = downloaded(stack)
    stack.build_image.assert_awaited_once_with(url)
    assert stack.up(cluster()) == []
    assert files_at_build == [[]]

    with Store(stack.site.path).transaction() as proxmox:
        proxmox["files"].clear()
    stack.refresh()
    stack.up(cluster())
    assert files_at_build == [[], []] and downloaded(stack) == [url]


def test_image_factory_that_only_proxmox_reaches_causes_a_warning(stack, monkeypatch):
    monkeypatch.setattr(pulumi.log, "warn", warn := Mock())
    stack.build_image.side_effect = FactoryError("All connection attempts failed")
    stack.up(cluster())
    assert len(downloaded(stack)) == 1
    (warning,) = (call.args[0] for call in warn.call_args_list if "Image Factory" in call.args[0])
    assert "(All connection attempts failed)" in warning and "run `talos-stacks up` again" in warning
