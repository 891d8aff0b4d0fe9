"""Parsing a machine config as a given Talos release does."""

import pytest

from talos_stacks.machinery import ConfigError, parse_configuration
from tests.machinery.texts import generate_and_parse, generate_text


def test_configuration_exposes_node_settings() -> None:
    configuration = generate_and_parse(
        "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: off\nhostname: cp-01\n",
        "apiVersion: v1alpha1\nkind: Layer2VIPConfig\nname: 192.168.1.120\nlink: eth0\n",
    )
    assert configuration.machine_type == "controlplane"
    assert configuration.cluster_name == "demo"
    assert configuration.endpoint == "https://192.168.1.120:6443"
    assert configuration.hostname == "cp-01"
    assert configuration.vips == ("192.168.1.120",)
    assert configuration.key_pair("machine", "ca").key == "key of os"
    assert configuration.find("cluster", "nothing", "here") is None
    assert configuration.complete


def test_hostname_and_vips_are_read_from_v1alpha1_fields() -> None:
    interface = "{interface: eth0, vlans: [{vlanId: 5, vip: {ip: 10.0.0.1}}]}"
    patch = f"machine: {{network: {{hostname: cp-01, interfaces: [{interface}]}}}}\n"
    configuration = generate_and_parse(patch, talos_version="v1.11")
    assert (configuration.hostname, configuration.vips) == ("cp-01", ("10.0.0.1",))


def test_parse_and_serialize_round_trips() -> None:
    text = generate_text('machine: {files: [{content: "a\\nb\\n", permissions: 0o644, path: /var/a, op: create}]}\n')
    assert parse_configuration(text).text == text


def test_repr_contains_no_secrets() -> None:
    representation = repr(generate_and_parse())
    assert "trustdinfo" not in representation
    assert "LS0t" not in representation


def test_config_without_v1alpha1_document_is_incomplete() -> None:
    configuration = parse_configuration("apiVersion: v1alpha1\nkind: HostnameConfig\nauto: stable\n")
    assert not configuration.complete
    assert (configuration.hostname, configuration.vips, configuration.endpoint) == ("", (), "")


VOLUME = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: a\n"


@pytest.mark.parametrize(
    ("text", "version", "message"),
    [
        (
            "machine: {install: {grubUseUKICmdline: true}}\n",
            "v1.11.6",
            "grubUseUKICmdline requires Talos 1.12 or later",
        ),
        ("apiVersion: v1alpha1\nkind: HostnameConfig\n", "v1.11.6", "requires Talos 1.12 or later"),
        (
            "machine: {kubelet: {extraArgs: {a: [b]}}}\n",
            "v1.13.5",
            "machine.kubelet.extraArgs.a must be a string, not a list",
        ),
        ("machine: {kubelet: {extraArgs: {a: {}}}}\n", "", "must be a single value, not a map"),
        ("machine: {}\nversion: v1alpha1\nextra: 1\n", "", "line 3: extra is an unknown key"),
        ("machine: {time: {bootTimeout: 5 parsecs}}\n", "", "bootTimeout must be a duration such as 30s"),
        ("machine: {network: {interfaces: [{mtu: -1.5}]}}\n", "", r"interfaces\[0\].mtu must be an integer"),
        ("machine: {files: [{permissions: '0o644'}]}\n", "", "permissions must be an integer"),
        ("machine: {ca: {crt: '*'}}\n", "", "machine.ca.crt must be base64"),
        ("cluster: {controlPlane: {endpoint: ':x'}}\n", "", "endpoint must be a URL"),
        ("machine: {nodeLabels: {a: {b: c}}}\n", "", "nodeLabels.a must be a single value, not a map"),
        (
            "apiVersion: v1alpha1\nkind: NetworkDefaultActionConfig\ningress: drop\n",
            "",
            "ingress must be one of accept, block",
        ),
        (f"{VOLUME}filesystem: {{type: virtiofs}}\n", "v1.12.4", "type must be one of none, xfs, .*, swap$"),
        (f"{VOLUME}filesystem: {{type: btrfs}}\n", "v1.13.9", "type must be one of none, xfs, .*, virtiofs$"),
        (f"{VOLUME}provisioning: {{maxSize: -1%}}\n", "v1.12.4", "maxSize must be a size"),
        ("apiVersion: v1alpha1\nkind: SysctlConfig\n", "v1.13.9", "requires Talos 1.14 or later"),
        ("apiVersion: v2\nkind: HostnameConfig\n", "", "unknown document kind HostnameConfig with apiVersion v2"),
        ("kind: HostnameConfig\n", "", "has no apiVersion"),
        ("apiVersion: v1alpha1\nname: a\n", "", "apiVersion is an unknown key"),
        ("machine: {}\n---\nmachine: {}\n", "", "duplicate document"),
        ("machine: {env: 5}\n", "", "machine.env must be a map"),
        ("machine: {certSANs: a}\n", "", "machine.certSANs must be a list"),
        ("machine: {$patch: delete}\n", "", r"machine.\$patch is an unknown key"),
    ],
)
def test_unsupported_input_is_rejected_with_its_path(text: str, version: str, message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        parse_configuration(text, version)


@pytest.mark.parametrize(
    ("text", "version"),
    [
        (f"{VOLUME}filesystem: {{type: virtiofs}}\n", "v1.13.9"),
        (f"{VOLUME}filesystem: {{type: BTRFS}}\n", "v1.14.1"),
        (f"{VOLUME}provisioning: {{maxSize: -0%}}\n", "v1.12.4"),
        (f"{VOLUME}provisioning: {{maxSize: -1%}}\n", "v1.13.9"),
        ("apiVersion: v1alpha1\nkind: SysctlConfig\n", "v1.14.1"),
        ("machine: {registries: {config: {~: {tls: {ca: '*'}}}}}\n", "v1.13.9"),  # Talos drops such an entry
        # KubeletConfig is both a struct in 1.13 and a document kind in 1.14.
        ("apiVersion: v1alpha1\nkind: KubeletConfig\nimage: a\n---\nmachine: {kubelet: {image: a}}\n", "v1.14.1"),
    ],
)
def test_release_specific_input_is_accepted(text: str, version: str) -> None:
    assert parse_configuration(text, version).documents


def test_partial_url_is_merged_into_the_endpoint() -> None:
    for patch, endpoint in {
        "foo": "https://192.168.1.120:6443/foo",
        "//a.example.net": "https://a.example.net",
        "http:": "http://192.168.1.120:6443",
    }.items():
        assert (
            generate_and_parse(f"cluster: {{controlPlane: {{endpoint: '{patch}'}}}}\n", talos_version="v1.13").endpoint
            == endpoint
        )


def test_extra_args_accept_lists_from_1_13_6() -> None:
    configuration = parse_configuration("machine: {kubelet: {extraArgs: {a: [b, c]}}}\n", "v1.13.6")
    assert configuration.find("machine", "kubelet", "extraArgs") == {"a": ["b", "c"]}


def test_all_type_errors_are_reported_together() -> None:
    with pytest.raises(ConfigError) as caught:
        parse_configuration("machine:\n  install: {wipe: maybe}\n  certSANs: a\n  time: 5\n")
    assert len(caught.value.problems) == 3
