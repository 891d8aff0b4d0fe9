"""The per-node pod CIDR size, when a patch sets it."""

from pathlib import Path
from typing import Any

import pytest

from tests.machineconfig.queries import one_line
from tests.machineconfig.stacks import IPV6_FIRST, errors_and_warnings

MASK = one_line("KubeControllerManagerConfig", "extraArgs: {node-cidr-mask-size%s: %s}")
DUAL_STACK: dict[str, Any] = {
    "network__podSubnets": ["10.244.0.0/16", "fd00:10::/48"],
    "network__serviceSubnets": ["10.96.0.0/12", "fd00:11::/112"],
}


@pytest.mark.parametrize(
    ("flag", "mask", "changes", "message"),
    [
        ("-ipv4", "130", {}, "130 is not a valid IPv4 prefix length; use a value from 17 to 32"),
        ("-ipv4", "a", {}, "a is not a valid IPv4 prefix length; use a value from 17 to 32"),
        ("-ipv4", "15", {}, "15 makes node CIDRs larger than the pod subnet 10.244.0.0/16; use a value"),
        ("-ipv4", "16", {}, "16 leaves room in 10.244.0.0/16 for only 1 of 2 nodes; use a value from 17 to 32"),
        ("-ipv6", "64", {}, "64 is for IPv6, but there is no IPv6 pod subnet; remove it"),
        ("", "24", DUAL_STACK, "24 is not allowed with dual-stack pod subnets; use node-cidr-mask-size-ipv4"),
        ("-ipv6", "130", DUAL_STACK, "130 is not a valid IPv6 prefix length; use a value from 49 to 64"),
        (
            "-ipv6",
            "112",
            DUAL_STACK,
            "112 is 64 bits longer than the prefix of the pod subnet fd00:10::/48, and the limit is 16",
        ),
        ("-ipv4", "33", DUAL_STACK, "33 is not a valid IPv4 prefix length"),
    ],
)
def test_invalid_mask_is_rejected(flag: str, mask: str, changes: dict[str, Any], message: str, tmp_path: Path) -> None:
    (line,), _ = errors_and_warnings(tmp_path, {"controlplane/70-x.yaml": MASK % (flag, mask)}, **changes)
    assert line.startswith(f"patches/controlplane/70-x.yaml:1 (cp1): node-cidr-mask-size{flag} {message}")


@pytest.mark.parametrize(
    ("flag", "mask", "changes"),
    [("-ipv4", "25", {}), ("-ipv4", "25", DUAL_STACK), ("-ipv6", "60", DUAL_STACK)],
)
def test_valid_mask_passes(flag: str, mask: str, changes: dict[str, Any], tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {"controlplane/70-x.yaml": MASK % (flag, mask)}, **changes)[0] == ()


@pytest.mark.parametrize(
    ("network", "message"),
    [
        ("10.244.0.0/24", "is too small to give each of 2 nodes a /24; use a prefix length of /23 or shorter, or set"),
        ("32.0.0.0/7", "is too large for kube-controller-manager; use a prefix length of /8 or longer, or set"),
    ],
)
def test_pod_subnet_is_checked_against_the_default_mask(network: str, message: str, tmp_path: Path) -> None:
    (line,), _ = errors_and_warnings(tmp_path, {}, network__podSubnets=[network])
    assert line.startswith(f"network.podSubnets[0]: {network} {message} KubeNetworkConfig:nodeCIDRMaskSizeIPv4")


def test_small_pod_subnet_passes_with_a_longer_mask(tmp_path: Path) -> None:
    patches = {"all/70-x.yaml": one_line("KubeNetworkConfig", "nodeCIDRMaskSizeIPv4: 27")}
    assert errors_and_warnings(tmp_path, patches, network__podSubnets=["10.244.0.0/24"])[0] == ()


def test_mask_is_ignored_without_node_cidr_allocation(tmp_path: Path) -> None:
    files = {"controlplane/70-x.yaml": MASK % ("", "'16', allocate-node-cidrs: 'false'")}
    assert errors_and_warnings(tmp_path, files) == ((), ())


def test_last_of_several_masks_wins(tmp_path: Path) -> None:
    assert errors_and_warnings(tmp_path, {"controlplane/70-x.yaml": MASK % ("-ipv4", "['16', '25']")})[0] == ()


def test_secret_mask_is_not_checked(tmp_path: Path) -> None:
    text = MASK % ("-ipv4", "{{ secret('mask') | flow }}")
    assert errors_and_warnings(tmp_path, {"controlplane/70-x.yaml.j2": text})[0] == ()


MAX_PODS = one_line("KubeletConfig", "config: {maxPods: %s}")


@pytest.mark.parametrize(
    ("max_pods", "mask", "free"), [("254", "24", 253), ("110", "26", 61), ("500", "23", 509), ("253", "24", 253)]
)
def test_max_pods_above_the_node_cidr_size_warns(max_pods: str, mask: str, free: int, tmp_path: Path) -> None:
    patches = {"all/70-x.yaml": MAX_PODS % max_pods, "controlplane/70-y.yaml": MASK % ("-ipv4", mask)}
    refused, warned = errors_and_warnings(tmp_path, patches)
    assert refused == ()
    if int(max_pods) <= free:
        assert warned == ()
    else:
        assert f"allows {max_pods} pods per node, but a /{mask} node CIDR has only {free} addresses" in warned[0]
        assert f"; set KubeletConfig:config.maxPods to {free} or less" in warned[0]


def test_ipv6_only_pods_always_have_enough_addresses(tmp_path: Path) -> None:
    ipv6_only = {"network__podSubnets": ["fd00:244::/56"], "network__serviceSubnets": ["fd00:96::/112"]}
    many = {"all/70-x.yaml": MAX_PODS % 500}
    assert errors_and_warnings(tmp_path, many, **IPV6_FIRST | ipv6_only) == ((), ())
