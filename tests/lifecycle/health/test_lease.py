"""How long a kubelet may take to renew its Lease."""

import pytest

from talos_stacks.lifecycle.health.lease import renewal_timeout


@pytest.mark.parametrize(
    ("config", "seconds"),
    [
        ("machine: {}", 20),
        ("machine:\n  kubelet:\n    extraConfig:\n      nodeLeaseDurationSeconds: 400\n", 200),
        ("apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 120}", 60),
        ("apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 4}", 20),
        ("cluster: {inlineManifests: [{name: a, contents: 'nodeLeaseDurationSeconds: 4000'}]}", 20),
    ],
)
def test_timeout_grows_with_the_configured_duration(config, seconds):
    assert renewal_timeout(config) == seconds
