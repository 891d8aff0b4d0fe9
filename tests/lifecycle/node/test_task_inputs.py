"""The health checks that the stack file gives to the provider."""

import pytest

from talos_stacks.lifecycle.node.task_inputs import health_checks_of
from talos_stacks.lifecycle.workload.spec import HealthChecks
from talos_stacks.topology import load
from tests.topology.stacks import valid

STORED = (
    '{"checks": [{"api_version": "", "expr": "", "heartbeat": "", "hold_for": 0, "kind": "", "labels": {}, "name": "",'
    ' "namespace": "", "preset": "longhorn"}], "has_schedulable_control_planes": false, "timeout": 7200}'
)
"""What 0.11.0 has stored in the provider's configuration for `healthChecks: [longhorn]`."""


def checks_of(**rollout):
    return health_checks_of(load(valid("bare-metal") | {"rollout": rollout}))


def test_detection_leaves_the_configuration_of_a_deployed_provider_alone():
    assert checks_of() == HealthChecks()
    assert checks_of(healthChecks=["longhorn"]).text == STORED


@pytest.mark.parametrize("timeout", [60, 7200])
def test_disabled_preset_is_neither_listed_nor_detected(timeout):
    checks = checks_of(healthChecks=[{"preset": "rook-ceph", "enabled": False}], healthCheckTimeout=timeout)
    assert (checks.checks, checks.detected) == ((), ("longhorn", "cloudnative-pg"))
    assert (checks.timeout or 7200) == timeout
