"""What a config change does to pods. tests/components/changes/same_edits.yaml has an edit for each kind of impact."""

import pytest
import yaml

from talos_stacks.machineconfig.pod_impact import pod_impacts
from talos_stacks.machinery.sections import parse_shared
from tests.documents import document


def config(machine=(), *documents, cluster=()):
    main = {"version": "v1alpha1", "machine": {"type": "controlplane", **dict(machine)}, "cluster": dict(cluster)}
    return parse_shared("---\n".join((yaml.safe_dump(main), *documents)))


def locations(old, new):
    return [str(impact.location) for impact in pod_impacts(old, new)]


def test_of_the_annotations_only_a_lost_role_label_warns():
    annotated = config({"nodeAnnotations": {"node-role.talos-stacks.dev/gpu": "", "example.net/owner": "a"}})
    (location,) = locations(annotated, config())
    assert "node-role.talos-stacks.dev/gpu" in location and locations(config(), annotated) == []


def kubelet(settings):
    """Return a config with these settings, of which those with a hyphen are flags."""
    flags = {key: value for key, value in settings.items() if "-" in key}
    keys = {key: value for key, value in settings.items() if key not in flags}
    return config({"kubelet": {"extraArgs": flags, "extraConfig": keys}})


@pytest.mark.parametrize(
    ("roomy", "tight"),
    [
        ({"maxPods": 250}, {}),
        ({}, {"max-pods": "30"}),
        ({}, {"podsPerCore": 10}),
        ({"podsPerCore": 20}, {"podsPerCore": 10}),
        ({}, {"kubeReserved": {"cpu": "100m"}}),
        ({"systemReserved": {"cpu": "500m"}}, {"systemReserved": {"cpu": 1}}),
        ({"systemReserved": {"memory": "900Mi"}}, {"system-reserved": "memory=1Gi"}),
        ({"evictionHard": {"nodefs.available": "5%"}}, {"eviction-hard": "nodefs.available<15%"}),
        ({"evictionSoft": {"memory.available": "1G"}}, {"evictionSoft": {"memory.available": "1Gi"}}),
        ({"allowedUnsafeSysctls": ["a", "b"]}, {"allowed-unsafe-sysctls": "a"}),
    ],
)
def test_only_the_tighter_of_two_kubelet_settings_warns(roomy, tight):
    assert len(locations(kubelet(roomy), kubelet(tight))) == 1
    assert locations(kubelet(tight), kubelet(roomy)) == []


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ({}, {"cpuManagerPolicy": "static"}),
        ({}, {"cluster-dns": "169.254.20.10"}),
        ({"evictionHard": {"memory.available": "5%"}}, {"evictionHard": {"memory.available": "1Gi"}}),
    ],
)
def test_kubelet_settings_without_an_order_warn_both_ways(one, other):
    assert len(locations(kubelet(one), kubelet(other))) == len(locations(kubelet(other), kubelet(one))) == 1


@pytest.mark.parametrize(
    ("one", "same"),
    [({}, {"maxPods": 110}), ({}, {"memoryManagerPolicy": "None"}), ({"maxPods": 50}, {"max-pods": "50"})],
)
def test_other_spelling_of_a_kubelet_setting_is_harmless(one, same):
    assert locations(kubelet(one), kubelet(same)) == locations(kubelet(same), kubelet(one)) == []


@pytest.mark.parametrize("value", [None, 3, "text", [3], [{"a": []}], {"a": ["b"]}, {"exemptions": {"namespaces": 3}}])
def test_free_form_value_of_any_type_is_harmless_if_it_stays(value):
    keys = ("maxPods", "podsPerCore", "systemReserved", "allowedUnsafeSysctls", "clusterDNS", "registerWithTaints")
    plugin = {"name": "PodSecurity", "configuration": {"defaults": value, "exemptions": value}}
    cluster = {"apiServer": {"admissionControl": [plugin]}}
    odd = config({"kubelet": {"extraConfig": dict.fromkeys(keys, value)}}, cluster=cluster)
    assert locations(odd, odd) == []


def test_registered_taint_that_talos_starts_to_manage_is_not_new():
    registered = kubelet({"registerWithTaints": [{"key": "a", "value": "b", "effect": "NoExecute"}]})
    assert locations(registered, config({"nodeTaints": {"a": "b:NoExecute"}})) == []


def test_removed_kubelet_mount_warns():
    mount = {"destination": "/var/local", "source": "/var/local", "type": "bind"}
    with_mount = config({"kubelet": {"extraMounts": [mount]}})
    assert (locations(with_mount, config()), locations(config(), with_mount)) == (["machine.kubelet.extraMounts"], [])


def test_removed_volume_warns_once():
    mount = {"destination": "/var/mnt/a", "source": "/var/mnt/a", "type": "bind"}
    with_volume = config({"kubelet": {"extraMounts": [mount]}}, document("UserVolumeConfig", name="a"))
    assert (locations(with_volume, config()), locations(config(), with_volume)) == (["UserVolumeConfig/a"], [])


def test_volume_that_becomes_read_only_warns():
    old, new = (config((), document("ExistingVolumeConfig", name="a", mount={"readOnly": on})) for on in (False, True))
    assert (locations(old, new), locations(new, old)) == (["ExistingVolumeConfig/a:mount.readOnly"], [])


def test_removed_nameserver_warns_if_coredns_uses_it_directly():
    one, two = (config({"network": {"nameservers": servers}}) for servers in (["10.0.0.1"], ["10.0.0.1", "10.0.0.2"]))
    assert (locations(two, one), locations(one, two)) == (["machine.network.nameservers"], [])


def test_other_backend_of_flannel_warns():
    old, new = (config((), document("KubeFlannelCNIConfig", backendType=kind)) for kind in ("vxlan", "host-gw"))
    assert locations(old, new) == ["KubeFlannelCNIConfig:backendType"]


def test_rule_closes_its_ports_if_the_default_action_is_accept():
    ports, sources = {"ports": [80], "protocol": "tcp"}, [{"subnet": "10.0.0.0/8"}]
    closed = config((), document("NetworkRuleConfig", name="web", portSelector=ports, ingress=sources))
    assert (locations(config(), closed), locations(closed, config())) == (["NetworkRuleConfig/web"], [])
