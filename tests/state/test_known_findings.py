"""A predicted failure stops the update that introduces it, and no other."""

import json

import pytest

from talos_stacks.core import tokens
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.checks import SCOPES, split_findings
from talos_stacks.machineconfig.kubernetes_secrets import secret_objects
from talos_stacks.state import StateIndex
from talos_stacks.state.deployed import DeployedState
from talos_stacks.state.known_findings import KnownFindings
from talos_stacks.state.public_addresses import PUBLIC_ADDRESSES
from talos_stacks.state.resource import conceal
from talos_stacks.state.update_records import KNOWN_FINDINGS
from talos_stacks.topology.port_forwards import forwarded_addresses
from tests.components.changes.support import PARENT, deployed_resources
from tests.e2e.support.small import small_cluster
from tests.machineconfig.cilium_stacks import cilium_agent
from tests.versions import CONTRACT_1_13, CONTRACT_1_14

FIREWALL = {"talosApi": ["198.51.100.7/32"], "kubernetesApi": ["198.51.100.7/32"]}
ACCESS = {"talosAccess": {"developers": ["os:reader"]}}
PASSWORD = (
    "apiVersion: v1alpha1\nkind: RegistryAuthConfig\nname: registry.example.net\nusername: me\npassword: hunter22\n"
)
FILE = """machine:
  files:
    - path: /var/etc/agent.conf
      op: create
      content: |
        level = info
        password = hunter22
"""
SECRET = "apiVersion: v1\nkind: Secret\nmetadata: {name: login, namespace: default}\nstringData: {pin: hunter22}\n"
SECRET_IN_LIST = "apiVersion: v1\nkind: List\nitems:\n- " + "\n  ".join(SECRET.splitlines()) + "\n"
NAMESPACE = "{apiVersion: v1, kind: Namespace, metadata: {name: app, labels: {team: %s}}}\n"
VOLUME = "apiVersion: v1alpha1\nkind: UserVolumeConfig\nname: data\n"
ANONYMOUS = """apiVersion: v1alpha1
kind: KubeAuthenticationConfig
configuration:
  jwt:
    - issuer: { url: "https://login.example.net", audiences: [kubernetes] }
      claimMappings: { username: { claim: sub, prefix: "oidc:" } }
"""
UNWRITTEN = """cluster:
  apiServer:
    extraArgs: { audit-webhook-config-file: /var/audit/hook.yaml }
    extraVolumes: [{ hostPath: /var/audit, mountPath: /var/audit }]
"""


def inline(manifest):
    return f"apiVersion: v1alpha1\nkind: KubeInlineManifestConfig\nname: extra\nmanifest: {json.dumps(manifest)}\n"


def max_pods(count):
    return f"apiVersion: v1alpha1\nkind: KubeletConfig\nconfig: {{maxPods: {count}}}\n"


def cilium(**data):
    metadata = {"name": "cilium-config", "namespace": "kube-system"}
    config = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}
    agent = {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {**metadata, "name": "cilium"}}
    return {"controlplane": inline(f"{json.dumps(config)}\n---\n{json.dumps(agent)}\n")}


def network(**keys):
    return {"network": {**small_cluster("bare-metal")["network"], **keys}}


def extensions(*names):
    return {"images": {"default": {"extensions": [f"siderolabs/{name}" for name in names]}}}


LONGHORN = {"rollout": {"healthChecks": ["longhorn"]}}
FORWARDS = {"platform": {**small_cluster("scaleway")["platform"], "talosApi": {"open": "during-up"}}}
CLOUD_PROVIDER = "cluster: {externalCloudProvider: {enabled: true}}\n"
NO_CNI = network(cni="none", kubeProxy=True)
EXISTING_NETWORK = small_cluster("openstack")["platform"] | {
    "externalNetwork": None,
    "network": {"id": "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c11", "subnet": "6c0c0f0a-53a2-4b0e-9d0e-0d6f5f0b7c12"},
}
ON_EXISTING_NETWORK = {"kind": "openstack", "platform": EXISTING_NETWORK}


def with_cilium_agent(version):
    agent = json.dumps(cilium_agent(f"quay.io/cilium/cilium:{version}"))
    return {**NO_CNI, "versions": {**CONTRACT_1_14, "talos": "v1.15.0"}, "controlplane": inline(agent)}


def on_aws(address, **keys):
    return {
        "platform": {"kind": "bare-metal", "talosPlatform": "aws"},
        "network": {"nodes": address.removesuffix("11") + "0/24", "interface": "eth0", **keys},
        "nodes": [{"name": "cp", "role": "controlplane", "address": address}],
    }


CASES = {
    # The check: the stack's keys and patches without the mistake, and with it.
    "secret-in-clear": ({}, {"all": PASSWORD}),
    "talos-access-secret": (
        {"controlplane": inline(SECRET)},
        {**ACCESS, "controlplane": inline(SECRET)},
    ),
    "patch-conflict": ({"all": max_pods(250)}, {"all": [max_pods(250), max_pods(50)]}),
    "object-conflict": ({"manifests/app": NAMESPACE % "a"}, {"manifests/app": [NAMESPACE % "a", NAMESPACE % "b"]}),
    "release-defect": ({"versions": CONTRACT_1_13}, {"versions": {**CONTRACT_1_13, "talos": "v1.13.1"}}),
    "disk-name": ({}, {"worker": "machine: {disks: [{device: /dev/sdb, partitions: [{mountpoint: /var/mnt/a}]}]}"}),
    "no-room": ({}, {"worker": VOLUME + "provisioning: {diskSelector: {match: system_disk}, minSize: 10GiB}"}),
    "disk-twice": (
        {},
        {"all": VOLUME + "volumeType: disk\nprovisioning: {diskSelector: {match: \"disk.wwid == 'naa.5002'\"}}"},
    ),
    "firewall-node-ports": (
        {"kind": "openstack", "versions": CONTRACT_1_13, "firewall": FIREWALL},
        {"kind": "openstack", "versions": CONTRACT_1_13, "firewall": FIREWALL, "all": CLOUD_PROVIDER},
    ),
    "platform-vip": (on_aws("10.30.0.11"), on_aws("10.30.0.11", vip="10.30.0.5")),
    "address-behind-nat": (on_aws("10.30.0.11"), on_aws("203.0.113.11")),
    "second-cni": ({}, cilium()),
    "cilium-services": (
        {**network(cni="none", kubeProxy=True), **cilium()},
        {**network(cni="none", kubeProxy=False), **cilium()},
    ),
    "cilium-version": (with_cilium_agent("v1.20.6"), with_cilium_agent("v1.20.1")),
    "cilium-ports": (
        {**NO_CNI, **cilium(), "firewall": FIREWALL},
        {**network(cni="none", kubeProxy=True, cniPorts={"udp": [9]}), **cilium(), "firewall": FIREWALL},
    ),
    "unwritten-file": ({"versions": CONTRACT_1_13}, {"versions": CONTRACT_1_13, "controlplane": UNWRITTEN}),
    "anonymous-access": ({}, {"controlplane": ANONYMOUS}),
    "extension-waits": ({}, extensions("tailscale")),
    "longhorn-extensions": ({**LONGHORN, **extensions("iscsi-tools", "util-linux-tools")}, LONGHORN),
    "open-security-groups": ({**ON_EXISTING_NETWORK, "firewall": FIREWALL}, ON_EXISTING_NETWORK),
    "open-port-forwards": ({"kind": "scaleway", **FORWARDS, "firewall": FIREWALL}, {"kind": "scaleway", **FORWARDS}),
}


@pytest.fixture
def plan(tmp_path_factory):
    def make(keys, *, third=None):
        keys, folder = dict(keys), tmp_path_factory.mktemp("patches")
        cluster = small_cluster(keys.pop("kind", "bare-metal"))
        for layer in ("all", "controlplane", "worker", "manifests/app"):
            if layer in keys:
                (folder / layer).mkdir(parents=True)
                texts = keys.pop(layer)
                for copy, text in enumerate([texts] if isinstance(texts, str) else texts):
                    (folder / layer / f"80-test{'x' * copy}.yaml").write_text(text)
        cluster.pop("waivers", None)
        cluster["endpoint"] = "https://k8s.example.net:6443"
        cluster["manifests"] = {"folders": ["app"] if (folder / "manifests").exists() else []}
        if third:
            cluster["nodes"].append({**cluster["nodes"][1], "name": "third", "role": third, "address": "10.30.0.122"})
        return make_plan(cluster | keys, patches=folder)

    return make


def known(desired, deployed=None, recorded=()):
    if deployed is None:
        return KnownFindings(desired, DeployedState(), StateIndex())

    def resource(kind, name, **properties):
        return {"urn": f"{PARENT}${kind}::{name}", "type": kind, "id": name, **properties}

    written = {key: json.dumps(item) for key, item in secret_objects(deployed.secret_manifests, {}).items()}
    routes = {
        "ways": json.dumps(forwarded_addresses(deployed.topology)),
        PUBLIC_ADDRESSES: json.dumps(deployed.topology.public_addresses),
    }
    state = StateIndex(
        [
            *deployed_resources(deployed),
            *(
                resource(tokens.SCHEMATIC, one.id, inputs={"schematic": one.yaml})
                for one in set(deployed.schematics.values())
            ),
            resource("pulumi:providers:talos-lifecycle", "machines", inputs=routes),
            resource(tokens.MANIFEST_SECRETS, "manifest-secrets", inputs={"secrets": written}),
            resource(tokens.MACHINE_SECRETS, "machine-secrets", outputs={KNOWN_FINDINGS: list(recorded)}),
        ]
    )
    return KnownFindings(desired, DeployedState.of(state), state)


def rejected(desired, deployed=None, recorded=()):
    errors, _ = split_findings(desired.warned, known(desired, deployed, recorded).has)
    return {error.check for error in errors}


def test_every_check_has_a_case():
    assert CASES.keys() == SCOPES.keys()


@pytest.mark.parametrize("check", CASES)
def test_mistake_is_an_error_until_it_is_deployed_or_waived(plan, check):
    good, bad = map(plan, CASES[check])
    assert check not in rejected(good)
    assert check in rejected(bad)
    assert rejected(bad, deployed=good) == {check}
    assert rejected(bad, deployed=bad) == set()
    assert check in {warning.check for warning in split_findings(bad.warned, known(bad, bad).has)[1]}
    assert check not in rejected(plan({**CASES[check][1], "waivers": [{"check": check, "reason": "intended"}]}))


@pytest.mark.parametrize("check", [name for name in CASES if "secret" not in name and name != "patch-conflict"])
def test_revert_of_a_fix_passes(plan, check):
    good, bad = map(plan, CASES[check])
    assert rejected(bad, deployed=good, recorded=known(good, deployed=bad).keys) == set()


@pytest.mark.parametrize("check", ["extension-waits", "no-room", "open-port-forwards"])
def test_new_node_does_not_inherit_a_failure_of_its_own(plan, check):
    bad, grown = plan(CASES[check][1]), plan(CASES[check][1], third="worker")
    (error,), _ = split_findings(grown.warned, known(grown, bad).has)
    assert (error.check, error.location.nodes) == (check, ("third",))


@pytest.mark.parametrize("check", ["anonymous-access", "secret-in-clear", "release-defect", "open-security-groups"])
def test_new_node_joins_a_cluster_with_a_setting_of_the_whole_cluster(plan, check):
    assert rejected(plan(CASES[check][1], third="controlplane"), deployed=plan(CASES[check][1])) == set()


def test_deployed_conflict_of_patches_blocks_neither_a_new_node_nor_a_revert(plan):
    good, bad = map(plan, CASES["patch-conflict"])
    assert rejected(plan(CASES["patch-conflict"][1], third="worker"), deployed=bad) == set()
    assert rejected(bad, deployed=good, recorded=known(bad, deployed=bad).keys) == set()


def test_rejected_conflict_of_patches_is_not_recorded(plan):
    good, bad = map(plan, CASES["patch-conflict"])
    assert rejected(bad, deployed=good, recorded=known(bad, deployed=good).keys) == {"patch-conflict"}


def test_secret_in_two_files_is_accepted_only_while_the_deployed_one_wins(plan):
    twice = plan({"manifests/app": [SECRET, SECRET.replace("hunter22", "hunter33")]})
    assert "object-conflict" in rejected(twice, deployed=plan({"manifests/app": SECRET}))
    assert "object-conflict" not in rejected(twice, deployed=twice)


def test_other_change_of_the_image_passes(plan):
    deployed = plan(extensions("tailscale"))
    assert rejected(plan(extensions("tailscale", "gvisor")), deployed) == set()
    assert rejected(plan(extensions("tailscale", "nebula")), deployed) == {"extension-waits"}


@pytest.mark.parametrize(
    ("layer", "text", "harmless"),
    [
        ("all", PASSWORD, ("username: me", "username: you")),
        ("all", FILE, ("info", "debug")),
        ("manifests/app", SECRET, ("default}", "default, labels: {a: b}}")),
        ("manifests/app", SECRET_IN_LIST, ("default}", "default, labels: {a: b}}")),
    ],
)
def test_new_secret_is_an_error_where_a_deployed_one_is_not(plan, layer, text, harmless):
    deployed = plan({layer: text})
    assert rejected(deployed) == {"secret-in-clear"}
    assert rejected(plan({layer: text.replace(*harmless)}), deployed) == set()
    assert rejected(plan({layer: text.replace("hunter22", "hunter33")}), deployed) == {"secret-in-clear"}


def test_secret_in_the_stack_file_is_an_error_until_it_is_deployed_or_waived(plan):
    def with_hook(argument, **keys):
        return plan({"rollout": {"hooks": {"afterNode": ["notify", argument]}}, **keys})

    bad = with_hook("--token=hunter22")
    state = known(bad, plan({}))
    stored = {"urn": "a::b", "type": "a", "inputs": {"hooks": conceal(json.dumps(["notify", "--token=hunter22"]))}}
    deployed = StateIndex([*state.resources.entries, stored])
    assert rejected(bad) == rejected(bad, deployed=plan({})) == {"secret-in-clear"}
    for desired, errors in ((bad, 0), (with_hook("--token=hunter2"), 1)):
        assert len(split_findings(desired.warned, KnownFindings(desired, state.state, deployed).has)[0]) == errors
    assert rejected(with_hook("--token=hunter22", waivers=[{"check": "secret-in-clear", "reason": "a"}])) == set()


def test_first_update_of_an_import_passes(plan):
    imported = plan({**extensions("tailscale"), "secrets": {"importFrom": "secrets.yaml"}})
    assert rejected(imported) == set()
    created = plan({**extensions("tailscale"), "kind": "proxmox", "secrets": {"importFrom": "secrets.yaml"}})
    assert rejected(created) == {"extension-waits"}


def test_one_wwid_in_the_stack_file_of_two_nodes(plan):
    nodes = [{**node, "installDisk": {"wwid": "naa.5002"}} for node in small_cluster("bare-metal")["nodes"]]
    twice = plan({"nodes": nodes})
    assert rejected(twice) == rejected(twice, deployed=plan({})) == {"disk-twice"}
    assert "object-conflict" not in rejected(twice, deployed=twice)


@pytest.mark.parametrize(
    ("check", "keys"),
    [
        (
            "disk-name",
            {
                "worker": VOLUME
                + "provisioning: {diskSelector: {match: \"disk.dev_path == '/dev/sdb'\"}, minSize: 1GiB}"
            },
        ),
        ("firewall-node-ports", {"versions": CONTRACT_1_13, "firewall": FIREWALL, "all": CLOUD_PROVIDER}),
        ("release-defect", {"versions": {**CONTRACT_1_13, "talos": "v1.13.3"}}),
        ("second-cni", {**NO_CNI, **cilium(**{"kube-proxy-replacement": "true"})}),
        ("second-cni", {**cilium(), "waivers": [{"check": "cni-change", "reason": "planned"}]}),
    ],
)
def test_guess_stays_a_warning(plan, check, keys):
    doubtful = plan(keys)
    assert check in {warning.check for warning in doubtful.warned}
    assert rejected(doubtful) == set()


def test_public_load_balancer_must_be_declared_public(plan):
    platform = small_cluster("openstack")["platform"] | {"loadBalancer": True, "floatingAddress": "203.0.113.10"}
    keys = {
        "kind": "openstack",
        "platform": platform,
        "apiServer": {"loadBalancers": ["10.30.0.5"]},
        "endpoint": "https://10.30.0.5:6443",
    }
    assert rejected(plan({**keys, "firewall": FIREWALL})) == {"open-security-groups"}
    assert rejected(plan({**keys, "firewall": {**FIREWALL, "kubernetesApi": ["0.0.0.0/0"]}})) == set()


def on_worker(kind="bare-metal", *, ipv6="", talos_platform="", **keys):
    cluster = small_cluster(kind)
    worker = cluster["nodes"][1]
    worker |= {"interface": "eth0", **keys}
    if ipv6:
        cluster["network"] |= {"nodes": [cluster["network"]["nodes"], f"{ipv6}/64"]}
        for number, node in enumerate(cluster["nodes"], 10):
            node["address"] = [node["address"], f"{ipv6}{number}"]
    if talos_platform:
        cluster["platform"]["talosPlatform"] = talos_platform
        cluster["network"].pop("gateway", None)
    return {"kind": kind, **{key: cluster[key] for key in ("nodes", "network", "platform")}}


UPLINK = {"otherLinks": {"eth1": {"addresses": ["5.9.0.7/24"]}}}
PATCHED_LINK = "apiVersion: v1alpha1\nkind: LinkConfig\nname: eth2\naddresses: [{address: 5.9.1.7/24}]\n"
PUBLIC = on_worker(publicAddress="203.0.113.7")
EXPOSURES = {
    # The deployed stack, and the one with a further public address.
    "publicAddress": ({}, PUBLIC),
    "other link": ({}, on_worker(**UPLINK)),
    "patch": (on_worker(), on_worker() | {"worker": PATCHED_LINK}),
    "second one": (PUBLIC, on_worker(publicAddress="203.0.113.7", **UPLINK)),
    "IPv6": (on_worker("proxmox", ipv6="fd00::"), on_worker("proxmox", ipv6="2a01:4f8::")),
    "IPv6 of a cloud": (on_worker(talos_platform="hcloud"), on_worker(talos_platform="hcloud", ipv6="2a01:4f8::")),
    "firewall removed": (PUBLIC | {"firewall": FIREWALL}, PUBLIC),
}


@pytest.mark.parametrize("case", EXPOSURES)
def test_further_public_address_needs_a_firewall_or_a_waiver(plan, case):
    before, keys = EXPOSURES[case]
    exposed = plan(keys)
    assert rejected(exposed) == rejected(exposed, deployed=plan(before)) == {"open-security-groups"}
    assert rejected(exposed, deployed=exposed) == set()
    assert rejected(plan(keys | {"firewall": FIREWALL})) == set()
    assert (
        rejected(plan(keys | {"waivers": [{"check": "open-security-groups", "reason": "the cloud has one"}]})) == set()
    )


def test_public_address_can_change_but_another_node_does_not_inherit_it(plan):
    deployed = plan(PUBLIC)
    assert rejected(plan(on_worker(publicAddress="203.0.113.8")), deployed) == set()
    control_plane, worker = PUBLIC["nodes"]
    grown = plan({"nodes": [control_plane | {"publicAddress": "203.0.113.8"}, worker]})
    (error,), _ = split_findings(grown.warned, known(grown, deployed).has)
    assert error.location.nodes == (control_plane["name"],)


@pytest.mark.parametrize("address", ["100.64.0.7", "192.168.7.7", "fd7a::7"])
def test_address_of_a_vpn_needs_no_firewall(plan, address):
    assert rejected(plan(on_worker(publicAddress=address))) == set()
