"""Values that pass Talos's validation, and fail only at boot or while the node runs."""

import pytest

from tests.machineconfig.queries import one_line
from tests.machineconfig.stacks import IN_FIELDS, OLD, TALOS_NETWORK, errors_and_warnings
from tests.versions import DEFAULT

pytestmark = pytest.mark.slow

VOLUME = """apiVersion: v1alpha1
kind: UserVolumeConfig
name: data
provisioning: {diskSelector: {match: '!system_disk'}, minSize: 1GiB}
encryption: {provider: luks2, keys: [{slot: 0, nodeID: {}}], %s}
"""
STATE = "machine: {systemDiskEncryption: {state: {keys: [{slot: 0, nodeID: {}}], %s}}}"
KUBELET = one_line("KubeletConfig", "config: {%s}")
DOCUMENT = "apiVersion: v1alpha1\nkind: %s\n"
CASES = [
    (DEFAULT, "machine: {files: [{path: /var/a, content: a, permissions: 0o644, op: %s}]}", "create", "replace"),
    (DEFAULT, STATE % "provider: %s", "LUKS2", "luks"),
    (DEFAULT, STATE % "provider: luks2, cipher: %s", "aes-xts-plain64", "aes-xts"),
    (DEFAULT, VOLUME % "options: [%s]", "no_read_workqueue", "allow_discards"),
    (OLD, "cluster: {apiServer: {disablePodSecurityPolicy: %s}}", "true", "false"),
    (IN_FIELDS, "cluster: {proxy: {mode: %s}}", "iptables", "IPTABLES"),
    (DEFAULT, KUBELET % "cpuManagerPolicy: %s", "static", "Static"),
    (DEFAULT, KUBELET % "evictionHard: {%s: 1Gi}", "memory.available", "memory.free"),
    (DEFAULT, DOCUMENT % "KubeletConfig" + "extraArgs: {topology-manager-scope: %s}", "pod", "node"),
    (DEFAULT, DOCUMENT % "KubeAuditPolicyConfig" + "configuration: {rules: [{level: %s}]}", "Request", "All"),
    (
        DEFAULT,
        DOCUMENT % "KubeAdmissionControlConfig" + "name: PodSecurity\nconfiguration: {defaults: {enforce: %s}}",
        "restricted",
        "strict",
    ),
    (DEFAULT, DOCUMENT % "KubeFlannelCNIConfig" + "backendType: %s", "host-gw", "hostgw"),
    (DEFAULT, DOCUMENT % "KubeProxyConfig" + "config: {mode: %s}", "nftables", "ebpf"),
    (DEFAULT, DOCUMENT % "KubeletConfig" + "config: {memorySwap: {swapBehavior: %s}}", "LimitedSwap", "Unlimited"),
]


def errors(folder, patch, versions=DEFAULT):
    return errors_and_warnings(folder, {"controlplane/70-x.yaml": patch}, versions=versions, **TALOS_NETWORK)[0]


@pytest.mark.parametrize(("versions", "patch", "valid", "invalid"), CASES, ids=[case[3] for case in CASES])
def test_only_values_of_the_fixed_set_are_accepted(tmp_path, versions, patch, valid, invalid):
    assert errors(tmp_path, patch % valid, versions) == ()
    (error,) = errors(tmp_path, patch % invalid, versions)
    assert error.startswith("patches/controlplane/70-x.yaml:") and error.endswith("[runtime-value]")
    assert f" cannot be {invalid}: " in error and valid.lower() in error.lower()


def test_file_without_an_operation_is_rejected(tmp_path):
    assert errors(tmp_path, "machine: {files: [{path: /var/a, content: a}]}") == (
        "patches/controlplane/70-x.yaml:1 (cp1): machine.files[0].op is missing: the node will not boot; use create,"
        " append or overwrite [runtime-value]",
    )


def test_value_that_talos_rejects_is_reported_once(tmp_path):
    (error,) = errors(tmp_path, DOCUMENT % "KubeProxyConfig" + "mode: ebpf")
    assert error.endswith("[talos-refuses]")


def test_resource_amounts_must_be_kubernetes_quantities(tmp_path):
    patch = DOCUMENT % "KubeAPIServerConfig" + "resources: {requests: {cpu: 0.5, memory: %s}}"
    assert errors(tmp_path, patch % "2Gi") == ()
    (error,) = errors(tmp_path, patch % "2GB")
    assert "KubeAPIServerConfig:resources.requests.memory cannot be 2GB" in error and "[resource-quantity]" in error
