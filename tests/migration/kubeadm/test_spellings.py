"""The conversion accepts the spellings that kubeadm accepts."""

from typing import Any

import pytest

from talos_stacks.machinery.yaml.load import load
from tests.migration.kubeadm.clusters import configuration, converted
from tests.migration.kubeadm.conversions import CONTROL_PLANES, NODES, at, patch

INIT = "apiVersion: kubeadm.k8s.io/v1beta4\nkind: InitConfiguration\n"


def stack_of(*texts: str) -> Any:
    result = converted(*texts)
    assert not result.unsupported
    return load(result.files["Pulumi.corp.yaml"])[0]["config"]["talos-stacks:cluster"]


@pytest.mark.parametrize(
    ("changes", "path", "expected"),
    [
        *(
            ({"kubernetesVersion": text}, "versions/kubernetes", "v1.33.5")
            for text in ("1.33.5", "release/v1.33.5", "v1.33.5+vendor.1", "ci/1.33.5-rc.0.4+abc")
        ),
        ({"controlPlaneEndpoint": "lb.example.net:"}, "endpoint", "https://lb.example.net:6443"),
        ({"controlPlaneEndpoint": "10.0.0.010:06443"}, "endpoint", "https://10.0.0.10:6443"),
        (
            {"networking__podSubnet": "10.244.0.1/16,FD00:1::/56"},
            "network/podSubnets",
            ["10.244.0.0/16", "fd00:1::/56"],
        ),
        ({"networking__serviceSubnet": "10.096.0.0/12"}, "network/serviceSubnets", ["10.96.0.0/12"]),
        (
            {"apiServer__certSANs": ["LB.example.net", "lb.example.net", "0.0.0.0"]},
            "apiServer/certSANs",
            ["127.0.0.1", "localhost", "lb.example.net"],
        ),
    ],
)
def test_spelling_is_normalized_for_the_stack_file(changes: dict[str, Any], path: str, expected: Any) -> None:
    assert at(stack_of(configuration(**changes)), path) == expected


def test_vendor_build_is_reported_as_changed() -> None:
    lines = map(str, converted(configuration(kubernetesVersion="v1.33.5+vendor.1")).changed)
    assert "kubeadm.yaml: kubernetesVersion = v1.33.5+vendor.1: Talos nodes run the upstream release v1.33.5" in lines


def test_endpoint_without_a_port_gets_the_bind_port() -> None:
    texts = configuration(controlPlaneEndpoint="lb.example.net"), INIT + "localAPIEndpoint: {bindPort: 8443}"
    assert stack_of(*texts)["endpoint"] == "https://lb.example.net:8443"
    assert at(patch(converted(*texts).files, CONTROL_PLANES), "cluster/controlPlane/localAPIServerPort") == 8443


def test_unquoted_yes_and_off_are_booleans() -> None:
    kubelet = "kind: KubeletConfiguration\nserializeImagePulls: off\nfeatureGates: {WatchList: yes}\nproviderID: 'no'\n"
    assert at(patch(converted(configuration(), kubelet).files, NODES), "machine/kubelet/extraConfig") == {
        "serializeImagePulls": False,
        "featureGates": {"WatchList": True},
        "providerID": "no",
    }


def test_flags_may_have_underscores_or_no_value() -> None:
    text = configuration(apiServer__extraArgs=[{"name": "audit_log_path", "value": "/var/log/audit.log"}])
    files = converted(text, INIT + "nodeRegistration: {kubeletExtraArgs: [{name: provider_id}]}").files
    assert at(patch(files, NODES), "machine/kubelet/extraArgs") == {"provider-id": ""}


def test_field_that_kubeadm_ignores_is_reported_as_dropped() -> None:
    result = converted(configuration(metadata={"name": "config"}))
    assert result.files and any(str(line.location) == "kubeadm.yaml: metadata" for line in result.changed)
