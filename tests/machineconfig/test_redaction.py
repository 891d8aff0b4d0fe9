"""Redaction of configs that are rendered from files, and of configs that are read from a node."""

from dataclasses import replace

import pytest

from talos_stacks.machineconfig.placeholder import placeholder, placeholder_bundle, placeholders_like
from talos_stacks.machineconfig.redaction import (
    Redacted,
    is_public,
    looks_secret,
    redact_live,
    redact_rendered,
    secret_paths,
)

P = placeholder("pw")


@pytest.mark.parametrize(("aescbc", "secretbox"), [("", "x"), ("x", ""), ("x", "x")])
def test_placeholder_bundle_keeps_empty_secrets_empty(aescbc: str, secretbox: str) -> None:
    bundle = replace(placeholder_bundle(), aescbc_encryption_secret=aescbc, secretbox_encryption_secret=secretbox)
    placeholders = placeholders_like(bundle)
    assert bool(placeholders.aescbc_encryption_secret) == bool(aescbc)
    assert bool(placeholders.secretbox_encryption_secret) == bool(secretbox)


def test_values_that_differ_with_placeholders_are_secret() -> None:
    config = {
        "v1alpha1": {"a": {"b": "1", "c": ["x", "s"]}, "k": {"s": 1}},
        "Kind/s": {"a": 1},
        "Kind": {"n": [{"s": 1}]},
    }
    without = {"v1alpha1": {"a": {"b": 1, "c": ["x"]}, "k": {"t": 1}}, "Kind/t": {"a": 1}, "Kind": {"n": []}}
    places = secret_paths(config, without)
    assert places == {
        ("v1alpha1", ("a", "b")),
        ("v1alpha1", ("a", "c", 1)),
        ("v1alpha1", ("k",)),
        ("Kind/s", ()),
        ("Kind", ("n", 0)),
    }
    assert secret_paths(config, config) == frozenset()
    assert secret_paths(config, None) == {(title, ()) for title in config}
    shown = redact_rendered(config, places)
    assert list(shown) == ["v1alpha1", "Kind/(secret 1)", "Kind"]
    assert shown["v1alpha1"]["k"] == Redacted({"s": 1}) and "'s'" not in repr(shown)


def test_values_with_a_placeholder_are_secret() -> None:
    bundle = placeholder_bundle()
    config = {
        "v1alpha1": {"a": f"x{P}y", "b": ["x", P], "c": {P: 1}, "d": {"e": bundle.cluster_secret}, "f": "x"},
        f"Kind/{P}": {"a": 1},
    }
    assert secret_paths(config, config) == {
        ("v1alpha1", ("a",)),
        ("v1alpha1", ("b", 1)),
        ("v1alpha1", ("c",)),
        ("v1alpha1", ("d", "e")),
        (f"Kind/{P}", ()),
    }


def test_rendered_plaintext_is_redacted_by_path_or_format() -> None:
    config = {
        "v1alpha1": {"machine": {"env": {"DB_PASSWORD": "x", "A": "https://u:p@x"}, "nodeLabels": {"tier": "gold"}}}
    }
    machine = redact_rendered(config, ())["v1alpha1"]["machine"]
    assert machine["nodeLabels"] == {"tier": "gold"}
    assert all(isinstance(value, Redacted) for value in machine["env"].values())


def test_live_config_shows_only_public_or_desired_values() -> None:
    ours = {
        "v1alpha1": {
            "machine": {
                "nodeLabels": {"tier": "gold"},
                "udev": {"rules": [Redacted("https://m.example/a")]},
                "env": Redacted({"a": "b"}),
            }
        }
    }
    live = {
        "v1alpha1": {
            "machine": {
                "nodeLabels": {"was": "gold", "is": "silver", "n": "12", "b": True},
                "udev": {"rules": ["https://n.example", "1"]},
                "env": {"x": 1},
                "sysctls": {"a": "262144"},
                "install": {"wipe": True, "disk": "/dev/vda", "image": "x 299419"},
                "network": {"interfaces": [{"interface": "eth0", "mtu": 1500, "addresses": ["10.0.0.1/24"]}]},
                "certSANs": ["own.example.org"],
            }
        }
    }
    shown = redact_live(live, ours, ["299419"])["v1alpha1"]["machine"]
    assert shown["nodeLabels"] == {"was": "gold", "is": Redacted("silver"), "n": Redacted("12"), "b": True}
    assert [str(shown["nodeLabels"]["is"]), str(shown["env"])] == ["(not shown)", "{'x': Redacted(certain=True)}"]
    assert [str(rule) for rule in shown["udev"]["rules"]] == ["(secret)", "(secret)"]
    assert str(shown["sysctls"]["a"]) == "(not shown)" and str(shown["certSANs"][0]) == "(not shown)"
    assert (shown["install"]["wipe"], shown["install"]["disk"]) == (True, "/dev/vda")
    assert str(shown["install"]["image"]) == "(secret)"
    assert shown["network"] == live["v1alpha1"]["machine"]["network"]


def test_secret_key_or_name_redacts_its_whole_container() -> None:
    live = {
        "v1alpha1": {"machine": {"nodeLabels": {"hunter2": "x", "a": "b"}}},
        "ExtensionServiceConfig/hunter2": {"a": 1},
    }
    shown = redact_live(live, {"v1alpha1": {"machine": {}}}, ["hunter2"])
    assert str(shown["v1alpha1"]["machine"]["nodeLabels"]) == "(secret)"
    assert "hunter2" not in repr(shown)


@pytest.mark.parametrize(
    ("title", "path"),
    [
        ("v1alpha1", "cluster.clusterName"),
        ("v1alpha1", "machine.network.interfaces.*.interface"),
        ("v1alpha1", "machine.network.interfaces.*.mtu"),
        ("v1alpha1", "machine.kubelet.image"),
        ("v1alpha1", "machine.install.wipe"),
        ("v1alpha1", "machine.time.bootTimeout"),
        ("UserVolumeConfig/local", "name"),
        ("UserVolumeConfig/local", "provisioning.minSize"),
        ("HostnameConfig", "hostname"),
        ("UnattendedInstallConfig", "installer.image"),
        ("KubeletConfig", "image"),
        ("KubeAPIServerConfig", "image"),
        ("KubeCoreDNSConfig", "image"),
        ("KubeNetworkConfig", "dnsDomain"),
    ],
)
def test_public_paths(title: str, path: str) -> None:
    assert is_public(title, tuple(path.split(".")))


@pytest.mark.parametrize(
    ("title", "path"),
    [
        ("v1alpha1", "name"),
        ("v1alpha1", "machine.nodeLabels.hostname"),
        ("v1alpha1", "machine.certSANs.*"),
        ("v1alpha1", "machine.env.A"),
        ("v1alpha1", "machine.sysctls.a"),
        ("v1alpha1", "machine.files.*.content"),
        ("v1alpha1", "machine.kubelet.extraArgs.v"),
        ("v1alpha1", "machine.kubelet.extraConfig.a.b"),
        ("v1alpha1", "machine.registries.mirrors.a.endpoints.*"),
        ("v1alpha1", "cluster.extraManifests.*"),
        ("v1alpha1", "cluster.inlineManifests.*.contents"),
        ("ExtensionServiceConfig/a", "environment.*"),
        ("Unknown", "a"),
        ("v1alpha1", "no.such.place"),
    ],
)
def test_paths_that_may_hold_a_secret_are_not_public(title: str, path: str) -> None:
    assert not is_public(title, tuple(path.split(".")))


def test_machine_secret_paths_are_always_hidden() -> None:
    for path in (("machine", "token"), ("cluster", "ca", "key"), ("cluster", "etcd", "ca", "crt"), ("cluster", "id")):
        assert looks_secret(path, "x")


def test_pod_environment_values_are_hidden() -> None:
    container = {"image": "a", "env": [{"name": "DB_PASSWORD", "value": "hunter2"}]}
    shown = redact_rendered({"v1alpha1": {"machine": {"pods": [{"spec": {"containers": [container]}}]}}}, ())
    assert "hunter2" not in str(shown) and "DB_PASSWORD" in str(shown)
    assert looks_secret(("machine", "files", 0, "content"), "age: AGE-SECRET-KEY-1X")
