"""A simulated machine acts on a document as on the v1alpha1 field that it replaces."""

import json

import pytest
import pytest_asyncio

from talos_stacks.simulator.machine import system_disk
from talos_stacks.simulator.machine.configuration import parse_config
from talos_stacks.simulator.machine.kubernetes import arguments
from talos_stacks.simulator.machine.kubernetes.arguments import ComponentFiles
from talos_stacks.simulator.machine.services.kubelet import CONTROL_PLANE, node_spec
from tests.documents import document
from tests.simulator.machine.lab import until
from tests.simulator.machine.patches import NO_CNI, deletion, joined
from tests.simulator.machine.single_node import KUBELET, started
from tests.simulator.machine.support import kubernetes
from tests.versions import CONTRACT_1_13, DEFAULT

pytestmark = [pytest.mark.slow, pytest.mark.asyncio(loop_scope="module")]

API_SERVER, CONTROLLER_MANAGER, SCHEDULER = PODS = ("kube-apiserver", "kube-controller-manager", "kube-scheduler")
DELETE = {"$patch": "delete"}
FLAG = {"v": "2"}
ISSUER = "https://issuer.example.com"
POLICY = {"omitStages": ["RequestReceived"]}
PLUGIN = {"apiVersion": "eventratelimit.admission.k8s.io/v1alpha1", "kind": "Configuration"}
PROVIDERS = {"apiVersion": "kubelet.config.k8s.io/v1", "kind": "CredentialProviderConfig"}
POD = {"kind": "Pod", "metadata": {"name": "edge"}, "spec": {"containers": [{"name": "proxy", "image": "proxy"}]}}
NO_KEXEC = {"kernel.kexec_load_disabled": "1"}


def field(path, value):
    for key in reversed(path.split(".")):
        value = {key: value}
    return json.dumps(value)


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def old(tmp_path_factory):
    async with started(tmp_path_factory.mktemp("fields"), CONTRACT_1_13["contract"]) as node:
        yield node


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def new(tmp_path_factory):
    async with started(tmp_path_factory.mktemp("documents"), DEFAULT["contract"]) as node:
        yield node


RESTARTS = {
    "API server flag": (
        field("cluster.apiServer.extraArgs", FLAG),
        document("KubeAPIServerConfig", extraArgs=FLAG),
        {API_SERVER},
    ),
    "audit policy": (
        field("cluster.apiServer.auditPolicy", POLICY),
        document("KubeAuditPolicyConfig", configuration=POLICY),
        {API_SERVER},
    ),
    "admission plugin": (
        field("cluster.apiServer.admissionControl", [{"name": "EventRateLimit", "configuration": PLUGIN}]),
        document("KubeAdmissionControlConfig", name="EventRateLimit", configuration=PLUGIN),
        {API_SERVER},
    ),
    "order of the authorizers": (
        field(
            "cluster.apiServer.authorizationConfig",
            [{"type": "RBAC", "name": "rbac"}, {"type": "Node", "name": "node"}],
        ),
        (
            deletion("KubeAuthorizerConfig", name="node"),
            document("KubeAuthorizerConfig", name="node", type="Node"),
        ),
        {API_SERVER},
    ),
    "authentication": (
        field("cluster.apiServer.extraArgs", {"oidc-issuer-url": ISSUER, "oidc-client-id": "a"}),
        document("KubeAuthenticationConfig", configuration={"jwt": [{"issuer": {"url": ISSUER, "audiences": ["a"]}}]}),
        {API_SERVER},
    ),
    "certificate name": (
        field("cluster.apiServer.certSANs", ["api.example.com"]),
        document("KubeAPIServerConfig", certExtraSANs=["api.example.com"]),
        {*PODS},
    ),
    "controller manager flag": (
        field("cluster.controllerManager.extraArgs", FLAG),
        document("KubeControllerManagerConfig", extraArgs=FLAG),
        {CONTROLLER_MANAGER},
    ),
    "node CIDR mask": (
        field("cluster.controllerManager.extraArgs", {"node-cidr-mask-size-ipv4": "25"}),
        document("KubeNetworkConfig", nodeCIDRMaskSizeIPv4=25),
        {CONTROLLER_MANAGER},
    ),
    "pod subnet": (
        field("cluster.network.podSubnets", ["10.32.0.0/16"]),
        document("KubeNetworkConfig", podSubnets=["10.32.0.0/16"]),
        {CONTROLLER_MANAGER},
    ),
    "service subnet": (
        field("cluster.network.serviceSubnets", ["10.48.0.0/16"]),
        document("KubeNetworkConfig", serviceSubnets=["10.48.0.0/16"]),
        {*PODS, KUBELET},
    ),
    "DNS domain": (
        field("cluster.network.dnsDomain", "example.internal"),
        document("KubeNetworkConfig", dnsDomain="example.internal"),
        {*PODS, KUBELET},
    ),
    "cluster name": (
        field("cluster.clusterName", "other"),
        document("KubeClusterConfig", clusterName="other"),
        {*PODS},
    ),
    "KubePrism port": (
        field("machine.features.kubePrism.port", 7446),
        document("KubePrismConfig", port=7446),
        {*PODS, KUBELET},
    ),
    "scheduler flag": (
        field("cluster.scheduler.extraArgs", FLAG),
        document("KubeSchedulerConfig", extraArgs=FLAG),
        {SCHEDULER},
    ),
    "disabled scheduler": (
        field("machine.controlPlane.scheduler.disabled", True),
        document("KubeSchedulerConfig", enabled=False),
        {SCHEDULER},
    ),
    "kubelet flag": (field("machine.kubelet.extraArgs", FLAG), document("KubeletConfig", extraArgs=FLAG), {KUBELET}),
    "seccomp default": (
        field("machine.kubelet.defaultRuntimeSeccompProfileEnabled", False),
        document("KubeletConfig", defaultRuntimeSeccompProfileEnabled=False),
        {KUBELET},
    ),
    "credential providers": (
        field("machine.kubelet.credentialProviderConfig", PROVIDERS),
        document("KubeCredentialProviderConfig", configuration=PROVIDERS),
        {KUBELET},
    ),
    "taint": (
        field("machine.nodeTaints", {"a": "NoSchedule"}),
        document("KubeNodeConfig", taints={"a": "NoSchedule"}),
        {KUBELET},
    ),
    "first time server": (
        field("machine.time.servers", ["192.0.2.1"]),
        document("TimeSyncConfig", ntp={"servers": ["192.0.2.1"]}),
        {*PODS},
    ),
    "label": (field("machine.nodeLabels", {"a": "b"}), document("KubeNodeConfig", labels={"a": "b"}), set()),
    "sysctl": (field("machine.sysctls", NO_KEXEC), document("SysctlConfig", params=NO_KEXEC), set()),
}
"""The patch with fields, that with documents, and what restarts in Talos v1.14.0-rc.1 (controllers/k8s and secrets)."""


@pytest.mark.parametrize("edit", RESTARTS)
async def test_both_forms_restart_the_same_components(old, new, edit):
    fields, documents, expected = RESTARTS[edit]
    assert await old.restarts_for(fields) == expected
    assert await new.restarts_for(*([documents] if isinstance(documents, str) else documents)) == expected


ISSUERS = document("KubeServiceAccountConfig", issuer={"issuerURL": ISSUER}, accepted={"issuers": [f"{ISSUER}/old"]})
AUDIENCES = document("KubeServiceAccountConfig", accepted={"audiences": ["a", "b"]})


@pytest.mark.parametrize("patch", [ISSUERS, AUDIENCES], ids=["issuers", "audiences"])
async def test_token_settings_restart_all_pods_because_they_are_among_the_root_secrets(new, patch):
    assert await new.restarts_for(patch) == {*PODS}


def flag_values(node, component, flag, folder):
    return [value for name, value in component(node.session, ComponentFiles(folder)) if name == flag]


@pytest.mark.parametrize(
    ("section", "flag", "values", "patch"),
    [
        ("apiServer", "service-account-issuer", [ISSUER, f"{ISSUER}/old"], ISSUERS),
        ("apiServer", "api-audiences", [ISSUER], ISSUERS),
        ("apiServer", "api-audiences", ["a", "b"], AUDIENCES),
        ("controllerManager", "node-cidr-mask-size-ipv4", ["25"], RESTARTS["node CIDR mask"][1]),
    ],
    ids=["issuers", "audience of the issuer", "audiences", "node CIDR mask"],
)
async def test_real_components_get_the_flags_that_a_document_replaces(old, new, tmp_path, section, flag, values, patch):
    component = arguments.api_server if section == "apiServer" else arguments.controller_manager
    await old.apply(field(f"cluster.{section}.extraArgs", {flag: values}))
    await new.apply(patch)
    assert flag_values(old, component, flag, tmp_path) == flag_values(new, component, flag, tmp_path) == values


async def test_real_api_server_gets_the_authentication_document_as_a_file(old, new, tmp_path):
    await new.apply(RESTARTS["authentication"][1])
    assert flag_values(old, arguments.api_server, "anonymous-auth", tmp_path) == ["false"]
    assert flag_values(new, arguments.api_server, "anonymous-auth", tmp_path) == []
    (path,) = flag_values(new, arguments.api_server, "authentication-config", tmp_path)
    assert json.loads((tmp_path / path).read_text())["jwt"][0]["issuer"]["url"] == ISSUER


@pytest.mark.parametrize(("form", "expected"), [("old", [401, 401]), ("new", [200, 401])])
async def test_only_the_authentication_document_opens_the_health_endpoints(old, new, form, expected):
    node = old if form == "old" else new
    await node.apply()
    session = node.session
    await until(lambda: session.static_pods.polled == session.static_pods.rendered, "the kubelet to poll")

    async def statuses():
        try:
            return [(await kubernetes(node.lab, session.address, path, None)).status for path in ("/livez", "/version")]
        except OSError:  # the API server is restarting
            return None

    assert await until(statuses, "the API server") == expected


READINGS = {
    "labels, annotations and taints": (
        json.dumps({"machine": {key: {"a": "NoSchedule"} for key in ("nodeLabels", "nodeAnnotations", "nodeTaints")}}),
        document("KubeNodeConfig", **{key: {"a": "NoSchedule"} for key in ("labels", "annotations", "taints")}),
        lambda session: node_spec(session.settings),
    ),
    "scheduling on control planes": (
        field("cluster.allowSchedulingOnControlPlanes", True),
        document("KubeNodeConfig", taints={CONTROL_PLANE: DELETE}),
        lambda session: node_spec(session.settings),
    ),
    "audit policy": (
        field("cluster.apiServer.auditPolicy.rules", [{"level": "None"}]),
        document("KubeAuditPolicyConfig", configuration={"rules": [{"level": "None"}]}),
        lambda session: arguments.custom_policy(session.settings).get("rules"),
    ),
    "no CNI": (field("cluster.network.cni.name", "none"), NO_CNI, lambda session: session.settings.cni),
    "no KubePrism": (
        field("machine.features.kubePrism.enabled", False),
        deletion("KubePrismConfig"),
        lambda session: session.settings.kube_prism,
    ),
    "no discovery": (
        field("cluster.discovery.enabled", False),
        deletion("DiscoveryServiceConfig", name="default"),
        lambda session: session.settings.discovery,
    ),
    "static pod": (
        field("machine.pods", [POD]),
        document("KubeStaticPodConfig", name="edge", pod=POD),
        lambda session: [*session.user_pods.rendered.values()],
    ),
    "inline manifest": (
        field("cluster.inlineManifests", [{"name": "own", "contents": "kind: ConfigMap"}]),
        document("KubeInlineManifestConfig", name="own", manifest="kind: ConfigMap"),
        lambda session: session.settings.cluster.get("inlineManifests"),
    ),
    "sysctl beside another": (
        field("machine.sysctls", {**NO_KEXEC, "vm.swappiness": "1"}),
        joined(field("machine.sysctls", NO_KEXEC), document("SysctlConfig", params={"vm.swappiness": "1"})),
        lambda session: system_disk.is_kexec_disabled(session.settings, session.entry),
    ),
}
"""The patch with fields, that with documents, and what the machine makes of the setting."""


@pytest.mark.parametrize("edit", READINGS)
async def test_both_forms_have_the_same_effect(old, new, edit):
    fields, documents, read = READINGS[edit]
    await new.apply()
    default = read(new.session)
    await old.apply(fields)
    await new.apply(documents)
    assert read(old.session) == read(new.session) != default


async def test_node_document_without_the_role_label_leaves_it_out(new):
    patch = document("KubeNodeConfig", labels={CONTROL_PLANE: DELETE})
    assert CONTROL_PLANE not in node_spec(parse_config(new.lab.configuration("cp1", "controlplane", patch)))["labels"]
