"""Changing the CNI or kube-proxy of a running cluster, and running two of them."""

import json
from dataclasses import replace

import pytest
import yaml
from talos_stacks.components.changes.change import StackChange
from talos_stacks.components.changes.cni import check_cni_change, check_ports_in_use

from talos_stacks.clients.talos.machine_config import declared, settings_digest
from talos_stacks.machineconfig import make_plan
from talos_stacks.machineconfig.charts import with_header
from talos_stacks.state import StateResource
from talos_stacks.state.deployed import InstalledTalos
from talos_stacks.topology import load
from tests.components.changes.forms import FORMS, cluster
from tests.components.changes.small_stacks import assert_reports
from tests.components.changes.support import PLATFORM, deployed_resources, errors, notes, read_state, warnings
from tests.versions import CONTRACT, CONTRACT_1_12

pytestmark = pytest.mark.slow

NONE = {"network.cni": "none"}
WAIVER = {"waivers": [{"check": "cni-change", "reason": "planned"}]}
CHART = {"repository": "https://charts.example.net", "version": "1.0.0", "digest": f"sha256:{'0' * 64}"}


def agent(name, *arguments, image="example.net/agent:1"):
    pod = {
        "containers": [{"name": "agent", "image": image, "args": list(arguments)}],
        "volumes": [{"name": "cni", "hostPath": {"path": "/etc/cni/net.d"}}],
    }
    return kubernetes("apps/v1", "DaemonSet", name, spec={"template": {"spec": pod}})


def kubernetes(version, kind, name, **fields):
    return yaml.safe_dump({"apiVersion": version, "kind": kind, "metadata": {"name": name}, **fields})


def cilium(image="example.net/agent:1", **config):
    data = {key.replace("_", "-"): value for key, value in {"kube_proxy_replacement": "true", **config}.items()}
    return f"{agent('cilium', image=image)}---\n{kubernetes('v1', 'ConfigMap', 'cilium-config', data=data)}"


CALICO = kubernetes("operator.tigera.io/v1", "Installation", "default")


@pytest.fixture
def plan(tmp_path_factory):
    """A function that plans a stack with a chart named `network`, and with a control plane patch."""

    def build(changes=(), *, chart="", patch="", form="documents"):
        patches = tmp_path_factory.mktemp("project") / "patches"
        (patches / "controlplane").mkdir(parents=True)
        (patches.parent / "talos-stacks.json").write_text("{}")
        raw = cluster(form, {**({"manifests.charts": {"network": CHART}} if chart else {}), **dict(changes)})
        if chart:
            (patches / "manifests/mine").mkdir(parents=True)
            (patches / "manifests/mine/network.yaml").write_text(with_header(load(raw), "network", chart))
        if patch:
            (patches / "controlplane/70-network.yaml.j2").write_text(f"{patch}\n")
        return make_plan(raw, patches=patches)

    return build


def change(old, new, **state):
    return StackChange(replace(read_state(deployed_resources(old)), **state), new, PLATFORM)


def rejection(old, new, **state):
    (error,) = errors(change(old, new, **state))
    assert error.endswith("[cni-change]") and "`talos-stacks reboot --all`" in error
    return error


def last_sync(plan, **outputs):
    text = plan.final_config(plan.topology.controlplanes[0]).text
    outputs |= {"manifests": dict(declared(text).manifests), "settings": settings_digest([text])}
    return StateResource.of({"outputs": outputs})


@pytest.mark.parametrize("form", FORMS)
def test_switch_between_flannel_and_a_chart_is_rejected_both_ways(plan, form):
    flannel, other = plan(form=form), plan(NONE, chart=cilium(), form=form)
    assert rejection(flannel, other).startswith(
        "network.cni: none deletes Talos's Flannel and kube-proxy, and installs Cilium and Cilium's kube-proxy"
        " replacement; running pods do not move to another CNI"
    )
    assert rejection(other, flannel).startswith("network.cni: flannel deletes Cilium and Cilium's kube-proxy")
    assert errors(change(other, other)) == []


def test_removal_of_the_only_cni_says_that_another_must_follow(plan):
    error = rejection(plan(), plan(NONE))
    assert "no new pod starts" in error and "afterward install a CNI, and run" in error


def test_successor_of_the_only_control_plane_needs_the_waiver_too(plan):
    first = cluster("documents", {})["nodes"][0]
    nodes = {"nodes": [first | {"retire": True}, first | {"name": "next", "address": "10.9.0.99"}]}
    old = plan({"nodes": [first]})
    assert "no new pod starts" in rejection(old, plan(nodes | NONE))
    assert errors(change(old, plan(nodes))) == []


def test_flannel_beside_a_cni_from_another_tool_is_rejected(plan):
    assert "flannel installs Talos's Flannel and kube-proxy" in rejection(plan(NONE), plan())


def test_kube_proxy_is_rejected_both_ways(plan):
    on, off = plan(), plan({"network.kubeProxy": False})
    assert rejection(on, off).startswith("network.kubeProxy: false deletes kube-proxy; the update installs no replace")
    assert rejection(off, on).startswith("network.kubeProxy: true installs kube-proxy")


@pytest.mark.parametrize(
    ("form", "patch", "removed"),
    [
        ("fields", "cluster: {network: {cni: {name: none}}}", "Talos's Flannel"),
        ("fields", "cluster: {proxy: {disabled: true}}", "kube-proxy"),
        ("documents", "apiVersion: v1alpha1\nkind: KubeFlannelCNIConfig\n$patch: delete", "Talos's Flannel"),
        ("documents", "apiVersion: v1alpha1\nkind: KubeProxyConfig\nenabled: false", "kube-proxy"),
    ],
)
def test_patch_that_overrides_the_stack_file_is_rejected(plan, form, patch, removed):
    patched = plan({"waivers": [{"check": "topology-owned", "reason": "own"}]}, patch=patch, form=form)
    assert f"a change of the charts, manifests or patches deletes {removed};" in rejection(plan(form=form), patched)


@pytest.mark.parametrize(
    ("before", "name"),
    [
        ({"chart": CALICO}, "Calico"),
        ({"chart": agent("private")}, "the CNI of a manifest"),
        ({"patch": f"cluster: {{inlineManifests: [{{name: a, contents: {json.dumps(agent('canal'))}}}]}}"}, "Canal"),
        ({"patch": "cluster: {extraManifests: ['https://example.net/v3/calico-vxlan.yaml']}"}, "Calico"),
        ({"patch": "cluster: {network: {cni: {name: custom, urls: ['https://example.net/a']}}}"}, "the CNI of a"),
    ],
)
def test_removal_of_a_manifest_with_the_cni_is_rejected_but_the_first_cni_is_not(plan, before, name):
    with_cni, without = plan(NONE, form="fields", **before), plan(NONE, form="fields")
    assert f"deletes {name}" in rejection(with_cni, without)
    assert errors(change(without, with_cni)) == []


def test_turning_off_the_replacement_of_kube_proxy_is_rejected(plan):
    error = rejection(plan(NONE, chart=cilium()), plan(NONE, chart=cilium(kube_proxy_replacement="false")))
    assert "deletes Cilium's kube-proxy replacement; the update installs no replacement" in error


def test_upgrade_and_handover_of_a_chart_need_no_waiver(plan):
    old, handed_over = plan(NONE, chart=cilium()), plan(NONE | {"manifests.bootstrapOnly": ["network"]}, chart=cilium())
    assert errors(change(old, plan(NONE, chart=cilium("example.net/agent:2")))) == []
    assert errors(change(old, handed_over)) == errors(change(handed_over, handed_over)) == []


def test_url_that_moves_to_a_document_as_in_a_contract_raise_needs_no_waiver(plan):
    url = "https://example.net/a.yaml"
    old = plan(NONE, patch=f"cluster: {{network: {{cni: {{name: custom, urls: ['{url}']}}}}}}", form="fields")
    new = plan(
        NONE, patch=f"apiVersion: v1alpha1\nkind: KubeExternalManifestConfig\nname: a\nurl: {url}", form="raised"
    )
    assert errors(change(old, new, contract=CONTRACT)) == []
    assert errors(change(plan(form="fields"), plan(form="raised"), contract=CONTRACT)) == []


@pytest.mark.parametrize(
    ("field", "real"),
    [
        ("inlineManifests: [{name: a, contents: VALUE }]", cilium()),
        ("extraManifests: [VALUE]", "https://user:password@example.net/cilium.yaml"),
    ],
)
def test_cni_that_a_secret_hides_does_not_count_as_removed(plan, field, real):
    old, new = (
        plan(NONE, patch=f"cluster:\n  {field.replace('VALUE', value)}", form="fields")
        for value in (json.dumps(real), '{{ secret("cni") | flow }}')
    )
    assert errors(change(old, new)) == []


def test_unfinished_first_update_may_change_its_cni(plan):
    assert errors(change(plan(NONE), plan(), kubeconfig=None)) == []


def test_talos_may_take_over_the_kube_proxy_of_kubeadm(plan):
    assert errors(change(plan(NONE), plan(NONE | {"network.kubeProxy": True}), is_migrated=True)) == []


def test_change_that_no_sync_has_applied_can_be_reverted(plan):
    flannel, other = plan(), plan(NONE, chart=cilium())
    assert errors(change(other, flannel, manifests_resource=last_sync(flannel))) == []
    assert rejection(other, flannel, manifests_resource=last_sync(other))
    assert rejection(flannel, other, manifests_resource=last_sync(flannel))


def test_control_plane_that_was_held_during_the_switch_needs_no_second_waiver(plan):
    assert errors(change(plan(), plan(NONE), manifests_resource=last_sync(plan(NONE, chart=CALICO), held=["cp"]))) == []


def test_old_talos_deletes_nothing(plan):
    versions = {"versions": CONTRACT_1_12}
    error = rejection(plan(versions), plan(versions | NONE))
    assert "abandons Talos's Flannel and kube-proxy" in error and "kube-proxy with kubectl" in error


def test_waiver_leaves_a_note_and_warns_afterward(plan):
    new = plan(NONE | WAIVER, chart=cilium())
    switch = change(plan(), new)
    assert errors(switch) == [] and "waiver" not in str(warnings(switch))
    (note,) = notes(switch)
    assert note.startswith("this update deletes Talos's Flannel") and "`talos-stacks reboot --all`" in note
    assert warnings(change(new, new)) == ["waivers[0].check: cni-change matches no finding; remove the waiver"]


FIREWALL = NONE | {"firewall": {"talosApi": "10.9.0.0/24"}}


@pytest.mark.parametrize("old_settings", [{"tunnel_protocol": "geneve"}, {"enable_wireguard": "true"}])
def test_change_of_cilium_that_closes_a_port_in_use_needs_the_waiver(plan, old_settings):
    old, new = plan(FIREWALL, chart=cilium(**old_settings)), plan(FIREWALL, chart=cilium())
    assert "while its agents still use it" in rejection(old, new)
    waived = change(old, plan(FIREWALL | WAIVER, chart=cilium()))
    assert errors(waived) == [] and "waiver" not in str(warnings(waived))
    assert errors(change(new, old)) == [], "opening a port needs no waiver"
    assert errors(change(old, new, manifests_resource=last_sync(new))) == [], "a revert is not blocked"


def test_port_that_the_waiver_does_not_open_must_be_listed(plan):
    old = plan(FIREWALL, chart=cilium(tunnel_port="9999"))
    (error,) = errors(change(old, plan(FIREWALL | WAIVER, chart=cilium())))
    assert "9999/udp" in error and "network.cniPorts" in error
    assert errors(change(old, plan(FIREWALL | {"network.cniPorts": {"udp": [9999, 8472]}}, chart=cilium()))) == []


@pytest.mark.parametrize("stack", [NONE, FIREWALL | {"network.cniPorts": {"udp": [8472]}}], ids=["open", "closed"])
def test_change_of_the_tunnel_that_closes_no_port_needs_no_waiver(plan, stack):
    assert errors(change(plan(stack, chart=cilium(tunnel_protocol="geneve")), plan(stack, chart=cilium()))) == []


def second_cnis(plan):
    return [str(finding) for finding in plan.warned if finding.check == "second-cni"]


@pytest.mark.parametrize("form", FORMS)
def test_chart_beside_flannel_and_kube_proxy_warns_and_is_rejected_in_a_running_cluster(plan, form):
    both = plan(chart=cilium(), form=form)
    cni, proxy = second_cnis(both)
    assert cni.startswith("patches/manifests/mine/network.yaml:") and "set `network.cni: none`" in cni
    assert "Cilium's kube-proxy replacement beside kube-proxy" in proxy and "`network.kubeProxy: false`" in proxy
    assert "installs Cilium" in rejection(plan(form=form), both)
    assert second_cnis(plan(NONE, chart=cilium(), form=form)) == []


def test_bootstrap_only_chart_beside_flannel_warns_but_blocks_no_update(plan):
    both = plan({"manifests.bootstrapOnly": ["network"]}, chart=CALICO)
    (warning,) = second_cnis(both)
    assert "installs Calico beside Talos's Flannel" in warning and errors(change(both, both)) == []


@pytest.mark.parametrize(
    "chart",
    [
        agent("kube-multus-ds", image="example.net/multus:1"),
        agent("kube-router", "--run-router=false", "--run-firewall=true"),
        cilium(kube_proxy_replacement="false", cni_chaining_mode="generic-veth"),
        kubernetes("cilium.io/v2", "CiliumLoadBalancerIPPool", "cilium"),
        kubernetes("apps/v1", "DaemonSet", "a", spec={"template": {"spec": {"containers": [3], "volumes": ["a"]}}}),
        kubernetes("apps/v1", "DaemonSet", "a", spec="none"),
    ],
    ids=["multus", "policies", "chained", "pool", "wrong types", "no pod"],
)
def test_add_on_that_is_no_primary_cni_is_accepted_beside_flannel(plan, chart):
    new = plan(chart=chart)
    assert second_cnis(new) == errors(change(plan(), new)) == []


def test_removal_of_cilium_is_one_error_and_not_a_closed_port_too(plan):
    assert "deletes Cilium" in rejection(plan(FIREWALL, chart=cilium()), plan(FIREWALL))


def test_handover_that_closes_a_port_is_no_revert(plan):
    old = plan(FIREWALL, chart=cilium(tunnel_protocol="geneve"))
    new = plan(FIREWALL | {"manifests.bootstrapOnly": ["network"]}, chart=cilium())
    assert_reports(check_ports_in_use(change(old, new, manifests_resource=last_sync(old))), "closes 6081/udp")


def test_second_cni_is_rejected_but_the_first_is_not(plan):
    other = f"cluster: {{inlineManifests: [{{name: a, contents: {json.dumps(CALICO)}}}]}}"
    chart = agent("canal")
    old = plan(NONE, form="fields", patch=other)
    assert "installs Canal" in rejection(old, plan(NONE, form="fields", patch=other, chart=chart))
    with_proxy = NONE | {"network.kubeProxy": True}
    assert errors(change(plan(with_proxy), plan(with_proxy, chart=chart))) == []


@pytest.mark.parametrize(
    ("releases", "action"), [({}, "deletes"), ({"cp": InstalledTalos(CONTRACT_1_12["talos"], "")}, "abandons")]
)
def test_flannel_is_deleted_unless_the_running_talos_keeps_no_inventory(plan, releases, action):
    assert_reports(check_cni_change(change(plan(), plan(NONE), releases=releases)), f"{action} Talos's Flannel")


@pytest.mark.parametrize(
    ("old", "new"),
    [
        (
            "network: {cni: {name: custom, urls: ['https://example.net/calico.yaml']}}",
            'extraManifests: [{{ secret("a") | flow }}]',
        ),
        ("extraManifests: ['https://example.net/calico.yaml']", "extraManifests: ['https://example.net/other.yaml']"),
        (
            f"inlineManifests: [{{name: a, contents: {json.dumps(CALICO)}}}]",
            "inlineManifests: [{name: a, contents: "
            + json.dumps(agent("canal", "TOKEN")).replace("TOKEN", "{{ secret('a') }}")
            + "}]",
        ),
    ],
    ids=["secret in another field", "other URL", "other CNI beside a secret"],
)
def test_other_manifest_does_not_hide_the_removal_of_a_cni(plan, old, new):
    old, new = (plan(NONE, patch=f"cluster:\n  {value}", form="fields") for value in (old, new))
    assert "deletes Calico" in rejection(old, new)
