"""How long a kubelet may take to renew its Lease."""

import time

import pytest

from talos_stacks.lifecycle.health.lease import Heartbeat, renewal_timeout
from tests.lifecycle.health.queries import ask


@pytest.mark.parametrize(
    ("config", "seconds"),
    [
        ("machine: {}", 20),
        ("machine:\n  kubelet:\n    extraConfig:\n      nodeLeaseDurationSeconds: 400\n", 200),
        ("apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 120}", 60),
        ("apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 4}", 20),
        ("machine: {newKey: 1, kubelet: {extraConfig: {nodeLeaseDurationSeconds: 400}}}", 200),
        ("cluster: {inlineManifests: [{name: a, contents: 'nodeLeaseDurationSeconds: 4000'}]}", 20),
    ],
)
def test_timeout_grows_with_the_configured_duration(config, seconds):
    assert renewal_timeout(config) == seconds


@pytest.mark.parametrize(("files", "age"), [({}, 31), ({"/proc/stat": b""}, None)])
async def test_age_is_never_too_low_and_is_unknown_without_the_clock_of_the_node(memory, files, age):
    memory["cp1"].files = files
    assert await ask(memory, Heartbeat(None, time.time() - 30).age) == age
