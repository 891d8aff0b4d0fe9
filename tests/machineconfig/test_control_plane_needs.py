"""A setting of Talos 1.15 is rejected if the control plane nodes cannot serve it."""

import pytest

from tests.machineconfig.queries import document, plan_errors
from tests.machineconfig.stacks import raw
from tests.versions import CONTRACT_1_14, CONTRACT_1_15

pytestmark = pytest.mark.slow

NO_PROBES = document("KubeAPIServerConfig", "startupProbes: false")
TRUSTD = {"worker/70-x.yaml": "machine: {features: {trustdCheckExtKeyUsage: true}}\n"}


def anonymous(setting: str) -> str:
    return NO_PROBES + document("KubeAuthenticationConfig", f"configuration: {{anonymous: {setting}}}")


@pytest.mark.parametrize(
    ("declined", "patch", "is_rejected"),
    [
        ([], "", False),
        (["api-server-probes"], "", True),
        (["api-server-documents"], "", True),
        (["api-server-documents"], "cluster: {apiServer: {extraArgs: {anonymous-auth: 'true'}}}", False),
        ([], anonymous("{enabled: true, conditions: [{path: /livez}]}"), True),
        ([], anonymous("{enabled: true, conditions: [{path: /readyz}]}"), False),
        ([], anonymous("{enabled: true}"), False),
    ],
)
def test_readiness_check_needs_anonymous_access(declined, patch, is_rejected, tmp_path):
    files = {"controlplane/70-x.yaml": patch} if patch else {}
    errors = plan_errors(tmp_path, files, versions={**CONTRACT_1_15, "withoutDefaults": declined})
    assert len(errors) == is_rejected, errors
    assert all("add kubeprism-readiness to versions.withoutDefaults" in error for error in errors)
    advised = {**CONTRACT_1_15, "withoutDefaults": [*declined, "kubeprism-readiness"]}
    assert plan_errors(tmp_path, files, versions=advised) == ()


def test_readiness_check_of_a_worker_alone_is_reported_at_its_patch(tmp_path):
    files = {"worker/70-x.yaml": document("KubePrismConfig", "readinessCheck: true")}
    versions = {**CONTRACT_1_15, "contract": "v1.14", "withoutDefaults": ["api-server-probes"]}
    (error,) = plan_errors(tmp_path, files, versions=versions)
    assert error.startswith("patches/worker/70-x.yaml:4 (w1): KubePrism would never use the API server of cp1")
    assert "; remove readinessCheck, or" in error


def test_worker_can_require_trustds_key_usage_once_the_control_planes_run_talos_1_15(tmp_path):
    control_plane, worker = raw()["nodes"]
    canary = {"images__canary": {"talos": "v1.15.0"}, "nodes": [control_plane, worker | {"image": "canary"}]}
    (error,) = plan_errors(tmp_path, TRUSTD, versions=CONTRACT_1_14, **canary)
    assert error.startswith("patches/worker/70-x.yaml:1 (w1): the worker would reject trustd on cp1")
    assert plan_errors(tmp_path, TRUSTD, versions={**CONTRACT_1_14, "talos": "v1.15.0"}) == ()
