"""Patch merge rules that the recorded cases do not cover."""

import re
from dataclasses import replace

import pytest

from talos_stacks.machinery import ConfigError, check_cluster_endpoint, generate_configuration, parse_configuration
from tests.machinery.texts import arguments, document_values, generate_and_parse, generate_text

VOLUME = """
    apiVersion: v1alpha1
    kind: UserVolumeConfig
    name: data
    provisioning:
      diskSelector: {match: system_disk}
      grow: true
      minSize: 10GB
      maxSize: 20GB
"""


def merged_provisioning(later: str, runs: str) -> dict[str, object]:
    other = f"{{apiVersion: v1alpha1, kind: UserVolumeConfig, name: data, {later}}}"
    text = generate_configuration(replace(arguments(VOLUME, other, talos_version="v1.13"), runs=runs))
    return document_values(parse_configuration(text, runs), "UserVolumeConfig")["provisioning"]


@pytest.mark.parametrize("runs", ["v1.13.14", "v1.14.4"])
def test_older_merge_clears_an_omitted_selector_and_min_size(runs: str) -> None:
    assert merged_provisioning("filesystem: {type: xfs}", runs) == {"grow": True, "maxSize": "20GB"}


@pytest.mark.parametrize("runs", ["v1.14.5", "v1.15.0"])
@pytest.mark.parametrize("later", ["filesystem: {type: xfs}", "provisioning: {minSize: '', diskSelector: {match: ''}}"])
def test_corrected_merge_keeps_an_omitted_selector_and_min_size(later: str, runs: str) -> None:
    expected = {"diskSelector": {"match": "system_disk"}, "grow": True, "minSize": "10GB", "maxSize": "20GB"}
    assert merged_provisioning(later, runs) == expected


@pytest.mark.parametrize(("runs", "limit"), [("v1.14.9", "20GB"), ("v1.15.0", "50%")])
def test_percentage_replaces_a_size_in_bytes_only_in_newer_releases(runs: str, limit: str) -> None:
    assert merged_provisioning("provisioning: {maxSize: 50%}", runs)["maxSize"] == limit


def test_documents_with_different_names_are_not_merged() -> None:
    configuration = generate_and_parse(VOLUME, VOLUME.replace("name: data", "name: other"))
    assert [document.name for document in configuration.of_kind("UserVolumeConfig")] == ["data", "other"]


def test_interfaces_merge_by_selector_unless_physical_is_set() -> None:
    first = "machine: {network: {interfaces: [{deviceSelector: {%s}, dhcp: true}]}}\n"
    second = "machine: {network: {interfaces: [{deviceSelector: {%s}, mtu: 9000}]}}\n"
    for selector, count in (("driver: virtio", 1), ("physical: true", 2)):
        configuration = generate_and_parse(first % selector, second % selector)
        assert len(configuration.find("machine", "network", "interfaces")) == count


def test_vlans_merge_by_id() -> None:
    patch = "machine: {network: {interfaces: [{interface: eth0, vlans: [{vlanId: %d, %s}]}]}}\n"
    configuration = generate_and_parse(patch % (5, "dhcp: true"), patch % (5, "mtu: 1400"), patch % (6, "mtu: 1400"))
    vlans = configuration.find("machine", "network", "interfaces")[0]["vlans"]
    assert vlans == [{"routes": [], "vlanId": 5, "dhcp": True, "mtu": 1400}, {"routes": [], "vlanId": 6, "mtu": 1400}]


def test_false_overrides_but_empty_string_does_not() -> None:
    configuration = generate_and_parse(
        "machine:\n  install: {disk: '', wipe: true}\n", "machine:\n  install: {wipe: false}\n"
    )
    assert configuration.find("machine", "install", "disk") == "/dev/sda"
    assert configuration.find("machine", "install", "wipe") is False


def test_empty_value_overrides_argument_but_not_label() -> None:
    labels = "machine: {nodeLabels: {zone: '%s'}, kubelet: {extraArgs: {v: '%s'}}}\n"
    configuration = generate_and_parse(labels % ("a", "4"), labels % ("", ""), talos_version="v1.13")
    assert configuration.find("machine", "nodeLabels", "zone") == "a"
    assert configuration.find("machine", "kubelet", "extraArgs") == {"v": ""}


def test_certificates_are_replaced_whole() -> None:
    configuration = generate_and_parse("machine: {ca: {crt: YWJj}}\n")
    assert configuration.key_pair("machine", "ca").crt == "abc"
    assert configuration.key_pair("machine", "ca").key == ""


def test_endpoint_keeps_parts_that_the_patch_omits() -> None:
    patch = "cluster: {controlPlane: {endpoint: 'https://other:7443/path'}}\n"
    configuration = generate_and_parse(
        patch, "cluster: {controlPlane: {endpoint: 'https://third'}}\n", talos_version="v1.13"
    )
    assert configuration.endpoint == "https://third/path"


def test_conflicting_documents_are_rejected() -> None:
    link = "apiVersion: v1alpha1\nkind: %s\nname: eth0\n"
    with pytest.raises(ConfigError, match="VLANConfig/eth0 and LinkConfig/eth0 are mutually exclusive"):
        generate_and_parse(link % "LinkConfig", link % "VLANConfig")


def test_routing_rules_cannot_be_merged() -> None:
    rule = "apiVersion: v1alpha1\nkind: RoutingRuleConfig\nname: '1000'\ntable: '100'\n"
    with pytest.raises(ConfigError, match="src cannot be merged"):
        generate_and_parse(rule, rule, talos_version="v1.13")


def test_patches_do_not_change_each_other_or_later_nodes() -> None:
    patch = "machine: {certSANs: [a], nodeLabels: {k: v}}\n"
    first = generate_text(patch, "machine: {certSANs: [b], nodeLabels: {k: w}}\n")
    assert first != generate_text(patch)
    assert generate_text(patch, "machine: {certSANs: [b], nodeLabels: {k: w}}\n") == first


def test_error_names_the_invalid_patch() -> None:
    with pytest.raises(ConfigError) as caught:
        generate_text("machine: {certSANs: [a]}\n", "machine: {certSAN: [a]}\n")
    assert str(caught.value).startswith("patch 1: ")


@pytest.mark.parametrize(
    ("patch", "message"),
    [
        ('[{"op":"remove","path":"/machine/nothing"}]', r"operation 0 \(remove /machine/nothing\)"),
        ('[{"op":"test","path":"/machine/type","value":"worker"}]', "differs from the expected one"),
        ('[{"op":"add","path":"/machine/bogus","value":1}]', "machine.bogus is an unknown key"),
        ("- op: jump\n  path: /machine\n", "unknown operation"),
    ],
)
def test_inapplicable_json_patch_is_rejected(patch: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        generate_text(patch, talos_version="v1.11")


def test_json_patches_add_move_copy_and_remove_up_to_contract_1_11() -> None:
    operations = (
        '[{"op":"add","path":"/machine/certSANs/-","value":"a"},{"op":"copy","from":"/machine/certSANs/0",'
        '"path":"/machine/certSANs/0"},{"op":"move","from":"/machine/kubelet/image","path":"/machine/install/image"},'
        '{"op":"remove","path":"/machine/nodeLabels"}]'
    )
    configuration = generate_and_parse(operations, talos_version="v1.11")
    assert configuration.find("machine", "certSANs") == ["a", "a"]
    assert configuration.find("machine", "install", "image") == "ghcr.io/siderolabs/kubelet:v1.33.0"
    assert configuration.find("machine", "nodeLabels") is None


@pytest.mark.parametrize(
    "endpoint", ["http://a:6443", "https://:6443", "https://a:0", "https://a:x", "a", "https://fd00::1:6443"]
)
def test_cluster_endpoint_must_be_an_https_url(endpoint: str) -> None:
    with pytest.raises(ConfigError, match="cluster_endpoint is invalid"):
        check_cluster_endpoint(endpoint)


@pytest.mark.parametrize("version", ["", "v1", "one", "v1.x", "1.13-alpha"])
def test_malformed_talos_version_is_rejected(version: str) -> None:
    with pytest.raises(ConfigError, match=re.escape(f'"{version}" is not a Talos version')):
        generate_text(talos_version=version)


def test_contract_before_1_8_is_rejected() -> None:
    with pytest.raises(ConfigError, match=r"contract v1.7 is older than v1.8"):
        generate_text(talos_version="v1.7.0")


@pytest.mark.parametrize("patch", ["", "machine:{token:hush}", "@hush"])
def test_single_word_patch_is_rejected_without_quoting_it(patch: str) -> None:
    with pytest.raises(ConfigError, match="no such file") as caught:
        generate_text(patch)
    assert "hush" not in str(caught.value)


def test_image_rule_replaces_last_rule_for_same_image() -> None:
    head = "apiVersion: v1alpha1\nkind: ImageVerificationConfig\nrules:\n"
    first = head + "  - {image: a/*, skip: true}\n  - {image: a/*, deny: true}\n  - {image: b/*, skip: true}\n"
    verification = document_values(
        generate_and_parse(first, head + "  - {image: a/*, keyless: {issuer: i, subject: s}}\n"),
        "ImageVerificationConfig",
    )
    kinds = [tuple(set(rule) - {"image"}) for rule in verification["rules"]]
    assert kinds == [("skip",), ("keyless",), ("skip",)]


@pytest.mark.parametrize("value", ["{a: 2024-01-01}", "{a: {1: b}}"])
def test_uncopyable_value_blocks_later_patches(value: str) -> None:
    patch = f"machine: {{kubelet: {{extraConfig: {value}}}}}\n"
    generate_text(patch)
    with pytest.raises(ConfigError, match="cannot apply a patch after one with an unquoted date"):
        generate_text(patch, "machine: {token: a}\n")


@pytest.mark.parametrize(("version", "security"), [("v1.14", {"machinedAccess": True}), ("v1.15", {})])
def test_later_patch_turns_a_plain_boolean_off_from_talos_1_15(version: str, security: dict[str, bool]) -> None:
    patch = "{apiVersion: v1alpha1, kind: ContainerConfig, name: a, security: {machinedAccess: %s}}"
    text = generate_text(patch % "true", patch % "false", talos_version=version)
    assert parse_configuration(text).of_kind("ContainerConfig")[0].values["security"] == security
