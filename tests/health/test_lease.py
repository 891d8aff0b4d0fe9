"""How long a kubelet may take to renew its Lease."""

import pytest

from talos_stacks.health.lease import renewal_timeout


@pytest.mark.parametrize(
    ("config", "seconds"),
    [
        ("machine: {}", 20),
        ("machine:\n  kubelet:\n    extraConfig:\n      nodeLeaseDurationSeconds: 400\n", 200),
        ("kind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 120}", 60),
        ("kind: KubeletConfig\nconfig: {nodeLeaseDurationSeconds: 4}", 20),
    ],
)
def test_timeout_grows_with_the_configured_duration(config, seconds):
    assert renewal_timeout(config) == seconds
