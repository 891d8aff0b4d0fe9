"""The settings that each stack key must produce in a node's final machine config.

They are derived from the topology and not from the built-in patches, so they also hold when a patch is missing or
outdated. The config must contain a setting, so patches may add list entries and map keys around it. An exact setting
must equal its field instead. unapplied_keys.py checks the first kind, and managed_fields.py the second.
"""

from collections.abc import Callable, Iterator, Mapping
from operator import methodcaller
from typing import Any, NamedTuple

from talos_stacks.core.ports import KUBEPRISM_PORT
from talos_stacks.findings import Path
from talos_stacks.machineconfig.checks.waivers import MANAGED_FIELD
from talos_stacks.machineconfig.impact import IMAGES, NO_KEXEC
from talos_stacks.machineconfig.paths import MAIN, kind_of
from talos_stacks.machineconfig.talos_access import ACCESS_SOURCE, AUDIT_RULE, AUDIT_SOURCE
from talos_stacks.machineconfig.templates.context import NodeFacts
from talos_stacks.machinery import Configuration
from talos_stacks.machinery.base import default_pod_network
from talos_stacks.machinery.values import MAPS, get
from talos_stacks.topology.addresses import Endpoint
from talos_stacks.topology.role import ROLES
from talos_stacks.topology.talos_access import NAMESPACE

_GENERATED_DISK = "/dev/sda"
"""The default that Talos generates for machine.install.disk. A diskSelector takes precedence."""
_INTERFACES = "machine.network.interfaces"
_LINK_KINDS = ("LinkConfig", "BondConfig", "VLANConfig", "BridgeConfig")


class Form(NamedTuple):
    """One way in which a config can hold a setting."""

    document: str
    """The title or kind of a document. The fields of ``MAIN`` are also found in the Talos 1.14 documents."""
    path: Path
    value: Any
    """What the value at the path must contain, or a predicate for it."""

    def is_in(self, config: Configuration) -> bool:
        keys = tuple(map(str, self.path))
        if self.document == MAIN:
            return _contains(get(config.fields, *keys), self.value)
        kind = kind_of(self.document)
        documents = (one for one in config.documents if one.kind == kind and self.document in (kind, one.title))
        return any(_contains(get(document.values, *keys), self.value) for document in documents)


class Exact(NamedTuple):
    """How to compare and report a field that must equal the value of a setting's first form."""

    default: object = ""
    """The effective value when the field is not set."""
    display: object = ""
    """What messages show instead of the value."""
    hint: str | None = None
    """What the hint calls the stack key. Empty if no key can change the value."""
    when: Callable[[Configuration], object] | None = None
    """Selects the configs to compare. By default, all are compared."""
    switch: Form | None = None
    """The document or key that decides the field without having its value, with the value of the stack key."""


class Setting(NamedTuple):
    """A part of the machine config that follows from a stack key."""

    key: str
    """The stack key. The keys of a node have no prefix."""
    patch: str
    """The built-in patch that writes the setting. Empty if there is none."""
    forms: tuple[Form, ...]
    """The forms that count. The first is the one that the built-in patch writes."""
    is_implied: bool = False
    """Whether every stack has the setting. An imported cluster may have run without it."""
    exact: Exact | None = None
    """Set if the config must equal the setting, and not only contain it."""

    def is_in(self, config: Configuration) -> bool:
        return any(form.is_in(config) for form in self.forms)


def _contains(actual: Any, expected: Any) -> bool:
    if type(actual) is type(expected) is str:
        return actual == expected
    if callable(expected):
        return bool(expected(actual))
    if isinstance(expected, (list, tuple)):
        entries = actual if isinstance(actual, (list, tuple)) else ()
        return all(any(_contains(entry, item) for entry in entries) for item in expected)
    if isinstance(expected, MAPS):
        return isinstance(actual, MAPS) and all(_contains(actual.get(key), item) for key, item in expected.items())
    if actual is None:
        return expected in (False, 0)  # Talos omits zero values
    return str(actual) == str(expected)


def _field(path: str, value: Any) -> Form:
    return Form(MAIN, tuple(path.split(".")), value)


def _document(title: str, value: Any, *path: str) -> Form:
    return Form(title, path, value)


def _setting(key: str, patch: str, *forms: Form, is_implied: bool = False) -> Setting:
    return Setting(key, f"{patch}.yaml.j2", forms, is_implied)


def _exact(key: str, patch: str, *forms: Form, **options: Any) -> Setting:
    return Setting(key, patch and f"{patch}.yaml.j2", forms, exact=Exact(**options))


def _by_contract(facts: NodeFacts, field: Form, document: Form) -> tuple[Form, Form]:
    return (document, field) if facts.in_documents else (field, document)


def _mentions(*texts: object) -> Callable[[Any], bool]:
    return lambda actual: all(str(text) in str(actual) for text in texts)


def _selects_only(subnets: tuple[str, ...]) -> Callable[[Any], bool]:
    return lambda actual: {str(entry) for entry in actual or () if not str(entry).startswith("!")} == set(subnets)


def _is_filesystem(name: str) -> Callable[[Any], bool]:
    return lambda actual: (get(actual, "type") or "xfs") == name


def _site_key(facts: NodeFacts, field: str, key: str) -> str:
    """Return a network key as it is written for the node: in its zone if the zone sets it."""
    zone = facts.topology.zones.get(facts.node.zone or "")
    return f"zones.{facts.node.zone}.{key}" if zone and getattr(zone, field) else f"network.{key}"


def _hostname(facts: NodeFacts) -> Iterator[Setting]:
    """Require the node's name as its hostname."""
    yield _setting("name", "all/10-hostname", _field("machine.network.hostname", facts.node.name), is_implied=True)


def _installer(facts: NodeFacts) -> Iterator[Setting]:
    """Require the installer with the node's Talos version and image schematic."""
    if facts.topology.installs(facts.node):
        for key in ("versions.talos", "images"):
            yield _setting(key, "all/15-install", _field("machine.install.image", facts.installer), is_implied=True)


def _reboot_mode(facts: NodeFacts) -> Iterator[Setting]:
    """Require the sysctl that disables kexec for `rollout.rebootMode: powercycle`."""
    if facts.topology.rollout.reboot_mode == "powercycle":
        yield _setting("rollout.rebootMode", "all/16-reboot", Form(MAIN, NO_KEXEC, "1"))


def _on_any_link(facts: NodeFacts, fields: Mapping[str, Any], values: Mapping[str, Any]) -> tuple[Form, ...]:
    in_fields = (_field(_INTERFACES, [fields]), _field(_INTERFACES, [{"vlans": [fields]}]))
    in_documents = tuple(_document(kind, values) for kind in _LINK_KINDS)
    return (*in_documents, *in_fields) if facts.has_link_documents else (*in_fields, *in_documents)


def _network(facts: NodeFacts) -> Iterator[Setting]:
    """Require the node's link, addresses, gateways and VIPs."""
    yield from _platform_network(facts)
    if facts.link is None:
        return
    patch = "all/21-links" if facts.has_link_documents else "all/20-network"
    if facts.leases and facts.configures_link:
        forms = _by_contract(facts, _field(_INTERFACES, [{"dhcp": True}]), _document("DHCPv4Config", {}))
        yield _setting(
            "platform.dhcp", "all/22-addresses" if facts.has_link_documents else patch, *forms, is_implied=True
        )
    elif not facts.leases:
        for address in facts.addresses:
            links = _on_any_link(facts, {"addresses": [address]}, {"addresses": [{"address": address}]})
            yield _setting("address", patch, *links, is_implied=True)
        for gateway in facts.gateways:
            route = {"routes": [{"gateway": gateway}]}
            key = _site_key(facts, "gateways", "gateway")
            # A cloud stack always names its gateway, but an imported node may get the route from DHCP.
            yield _setting(key, patch, *_on_any_link(facts, route, route), is_implied=True)
    for vip in facts.vips:
        document, shared = _document(f"{facts.vip_kind}/{vip}", {}), {"vip": {"ip": vip}}
        fields = (_field(_INTERFACES, [shared]), _field(_INTERFACES, [{"vlans": [shared]}]))
        if vip in facts.vip_documents:
            yield _setting("network.vip", "all/22-addresses", document, *fields)
        else:
            yield _setting("network.vip", patch, *fields, document)
    if facts.configures_link:
        yield from _named_link(facts, patch)


def _platform_network(facts: NodeFacts) -> Iterator[Setting]:
    key = "platform.talosPlatform"
    if facts.broken_offloads:
        form = _document("EthernetConfig", bool, "features")
        yield _setting(key, "all/24-offloads", form, is_implied=True)
    if facts.flannel_arguments and facts.node.is_controlplane:
        field = _field("cluster.network.cni.flannel.extraArgs", _mentions("--iface"))
        document = _document("KubeFlannelCNIConfig", _mentions("--iface"), "extraArgs")
        yield _setting(key, "controlplane/32-flannel", *_by_contract(facts, field, document), is_implied=True)


def _named_link(facts: NodeFacts, patch: str) -> Iterator[Setting]:
    topology, node = facts.topology, facts.node
    link = topology.link_of(node)
    if link is None:
        if name := node.interface or topology.network.interface:
            forms = _by_contract(facts, _field(_INTERFACES, [{"interface": name}]), _document(f"LinkConfig/{name}", {}))
            yield _setting("interface" if node.interface else "network.interface", patch, *forms)
        return
    mtu = {"mtu": link.mtu} if link.mtu else {}
    vlan_mtu = {"mtu": link.vlan.mtu} if link.vlan and link.vlan.mtu else {}
    if not facts.has_link_documents:
        ports = [{"busPath": port} for port in link.bond.members] if link.bond else []
        bond = {"bond": {"deviceSelectors": ports, **facts.bond_options}} if link.bond else {}
        vlans = {"vlans": [{"vlanId": link.vlan.id, **vlan_mtu}]} if link.vlan else {}
        yield _setting("link", patch, _field(_INTERFACES, [{"interface": link.name, **mtu, **bond, **vlans}]))
        return
    kind = "BondConfig" if link.bond else "LinkConfig"
    yield _setting("link", patch, _document(f"{kind}/{link.name}", {**mtu, **facts.bond_options}))
    for port in facts.ports:
        yield _setting(
            "link", patch, _document(f"LinkAliasConfig/{port['name']}", port["selector"], "selector", "match")
        )
    if link.vlan:
        vlan = {"parent": link.name, "vlanID": link.vlan.id, **vlan_mtu}
        yield _setting("link", patch, _document(f"VLANConfig/{facts.addressed_link}", vlan))


def _other_links(facts: NodeFacts) -> Iterator[Setting]:
    """Require the links in a node's otherLinks."""
    for interface in facts.other_interfaces:
        yield _setting("otherLinks", "all/23-other-links", _field(_INTERFACES, [interface]))
    for document in facts.other_links:
        values = {key: value for key, value in document.items() if key not in ("kind", "name")}
        yield _setting("otherLinks", "all/23-other-links", _document(f"{document['kind']}/{document['name']}", values))


def _dns(facts: NodeFacts) -> Iterator[Setting]:
    """Require the stack file's nameservers."""
    if servers := facts.site.nameservers:
        form = _field("machine.network.nameservers", servers)
        yield _setting(_site_key(facts, "nameservers", "nameservers"), "all/25-dns", form)


def _time(facts: NodeFacts) -> Iterator[Setting]:
    """Require the stack file's time servers."""
    if servers := facts.site.time_servers:
        document = _document("TimeSyncConfig", servers, "ntp", "servers")
        forms = _by_contract(facts, _field("machine.time.servers", servers), document)
        yield _setting(_site_key(facts, "time_servers", "timeServers"), "all/26-time", *forms)


def _proxy(facts: NodeFacts) -> Iterator[Setting]:
    """Require the hosts that bypass the HTTP proxy."""
    if proxy := facts.site.proxy:
        form = _field("machine.env.no_proxy", lambda actual: actual and {*proxy.no_proxy} <= {*actual.split(",")})
        yield _setting(_site_key(facts, "proxy", "proxy"), "all/27-proxy", form)


def _registries(facts: NodeFacts) -> Iterator[Setting]:
    """Require the stack file's registry mirrors."""
    key = _site_key(facts, "registry_mirrors", "registryMirrors")
    if (zone := facts.topology.zones.get(facts.node.zone or "")) and zone.registry_mirrors_of:
        key = f"zones.{facts.node.zone}.registryMirrorsOf"
    for registry, urls in facts.site.registry_mirrors.items():
        field = Form(MAIN, ("machine", "registries", "mirrors", registry, "endpoints"), urls)
        document = _document(f"RegistryMirrorConfig/{registry}", [{"url": url} for url in urls], "endpoints")
        yield _setting(key, "all/28-registries", *_by_contract(facts, field, document))


def _firewall(facts: NodeFacts) -> Iterator[Setting]:
    """Require that the firewall blocks by default, and has rules for the subnets and ports in the stack file."""
    topology, firewall = facts.topology, facts.topology.firewall
    if firewall is None:
        return
    yield _setting("firewall", "all/29-firewall", _document("NetworkDefaultActionConfig", "block", "ingress"))
    keys = {
        "talos-api": ("firewall.talosApi", firewall.talos_api),
        "kubelet": ("firewall.kubelet", firewall.kubelet),
        "kubernetes-api": ("firewall.kubernetesApi", firewall.kubernetes_api),
    }
    for rule in facts.ingress.rules:
        is_cni_rule = topology.network.cni_ports and rule.name.startswith("pod-network")
        key, subnets = ("network.cniPorts", rule.subnets) if is_cni_rule else keys.get(rule.name, ("", ()))
        if rule.name.startswith("workload-"):
            key, subnets = "firewall.workloads", rule.subnets
        for subnet in subnets:  # by content, because rules can have any name and can be split up
            values = {"portSelector": {"protocol": rule.protocol, "ports": rule.ports}, "ingress": [{"subnet": subnet}]}
            forms = (_document(f"NetworkRuleConfig/{rule.name}", values), _document("NetworkRuleConfig", values))
            yield _setting(key, "all/29-firewall", *forms)


def _kubeprism(facts: NodeFacts) -> Iterator[Setting]:
    """Require KubePrism on port 7445 if pods cannot use the kubernetes Service to reach the API server."""
    manifests = facts.topology.manifests
    uses = {
        "network.kubeProxy": not facts.topology.network.kube_proxy,
        "manifests.folders": "scaleway" in manifests.folders,
        "manifests.charts": any(str(KUBEPRISM_PORT) in str(chart.values) for chart in manifests.charts.values()),
    }
    for key in filter(uses.get, uses):
        form = _field("machine.features.kubePrism", {"enabled": True, "port": KUBEPRISM_PORT})
        yield _setting(key, "all/31-kubeprism", form, is_implied=True)


def _kubelet(facts: NodeFacts) -> Iterator[Setting]:
    """Require the kubelet's node IP subnets, the external cloud provider and the sysctl for gVisor."""
    topology = facts.topology
    # The kubelet-subnets check verifies which address the subnets select.
    yield _setting(
        "network.nodes", "all/40-kubelet", _field("machine.kubelet.nodeIP.validSubnets", bool), is_implied=True
    )
    if topology.network.exact_addresses:
        form = _field("machine.kubelet.nodeIP.validSubnets", _selects_only(facts.kubelet_subnets))
        yield _setting("network.exactAddresses", "all/40-kubelet", form)
    if "scaleway" in topology.manifests.folders:
        yield _setting(
            "manifests.folders", "all/66-cloud-provider", _field("cluster.externalCloudProvider.enabled", True)
        )
    if "siderolabs/gvisor" in topology.image_of(facts.node).extensions:
        form = Form(MAIN, ("machine", "sysctls", "user.max_user_namespaces"), lambda limit: limit not in (None, "0"))
        yield _setting(f"images.{facts.node.image}.extensions", "all/43-gvisor", form, is_implied=True)


def _role(facts: NodeFacts) -> Iterator[Setting]:
    """Require the labels and taints of the node's role."""
    role = facts.node.known_role
    built_in = ROLES.get(role.name)
    labels_key = f"roles.{role.name}.labels"
    taints_key = "role" if built_in else f"roles.{role.name}.taints"
    for name, value in role.labels.items():
        key = "role" if built_in and built_in.labels.get(name) == value else labels_key
        yield _setting(key, "all/44-role", Form(MAIN, ("machine", "nodeLabels", name), value))
    for name, value in role.label_annotations.items():
        yield _setting(labels_key, "all/44-role", Form(MAIN, ("machine", "nodeAnnotations", name), value))
    for (name, value), registered in zip(role.taints.items(), role.registered_taints, strict=True):
        by_kubelet = _field("machine.kubelet.extraConfig.registerWithTaints", [registered])
        by_talos = Form(MAIN, ("machine", "nodeTaints", name), value)
        yield _setting(taints_key, "all/44-role", *_by_contract(facts, by_kubelet, by_talos))


def _disk_encryption(facts: NodeFacts) -> Iterator[Setting]:
    """Require that the system and user volumes are encrypted with the keys in diskEncryption."""
    encryption = facts.node.disk_encryption
    for kind, name in facts.encrypted_volumes:
        keys = [{field: value for field, value in key.items() if field != "slot"} for key in facts.disk_keys]
        if encryption and encryption.passphrase and name != "STATE":
            keys.append({"static": {"passphrase": bool}})
        values = {"provider": "luks2", "keys": keys}
        forms = [_document(f"{kind}/{name}", values, "encryption")]
        if kind == "VolumeConfig":
            forms.append(_field(f"machine.systemDiskEncryption.{name.lower()}", values))
        yield _setting("diskEncryption", "all/45-encryption", *forms)


def _volumes(facts: NodeFacts) -> Iterator[Setting]:
    """Require the node's local volumes, their kubelet mounts and its disk for EPHEMERAL."""
    patch = f"{facts.node.machine_type}/45-volumes"
    for local in facts.volumes.values():
        provisioning = {"diskSelector": {"match": facts.disk_expression(local.disk)}, "minSize": local.volume.min_size}
        values = {"provisioning": provisioning, "filesystem": _is_filesystem(local.volume.filesystem)}
        yield _setting("volumes", patch, _document(f"UserVolumeConfig/{local.name}", values))
        if not facts.in_documents:
            form = _field("machine.kubelet.extraMounts", [{"source": local.mount_point}])
            yield _setting("volumes", patch, form)
    if facts.ephemeral:
        selector = {"diskSelector": {"match": facts.disk_expression(facts.ephemeral)}}
        form = _document("VolumeConfig/EPHEMERAL", selector, "provisioning")
        yield _setting("ephemeral", f"platform/{facts.topology.platform.kind}/45-ephemeral", form)


def _certificates(facts: NodeFacts) -> Iterator[Setting]:
    """Require the SANs of the Talos API and Kubernetes API certificates."""
    yield _setting("address", "all/60-certificates", _field("machine.certSANs", facts.cert_sans), is_implied=True)
    if facts.node.is_controlplane:
        api_server, access = facts.topology.api_server, facts.topology.remote_access
        if hosts := [endpoint.host for endpoint in access.talos_endpoints if endpoint.host in facts.cert_sans]:
            yield _setting("remoteAccess.talosEndpoints", "all/60-certificates", _field("machine.certSANs", hosts))
        for key, names in (
            ("remoteAccess.kubernetesUrl", [access.kubernetes_url.host] if access.kubernetes_url else []),
            ("apiServer.certSANs", api_server.cert_sans),
            ("apiServer.loadBalancers", api_server.load_balancers),
            ("network.vip", facts.topology.network.vips),
        ):
            # Talos adds the endpoint's host by itself.
            if others := [name for name in names if str(name) != facts.topology.endpoint.host]:
                form = _field("cluster.apiServer.certSANs", others)
                yield _setting(key, "controlplane/60-certificates", form, is_implied=key == "network.vip")


def _etcd(facts: NodeFacts) -> Iterator[Setting]:
    """Require the subnets from which etcd selects its advertised address."""
    if facts.node.is_controlplane:  # the etcd-subnets check verifies which address they select
        form = _field("cluster.etcd.advertisedSubnets", bool)
        yield _setting("network.nodes", "controlplane/50-etcd", form, is_implied=True)


def _manifests(facts: NodeFacts) -> Iterator[Setting]:
    """Require the manifests for kubelet serving certificates and for GitOps."""
    if not facts.node.is_controlplane:
        return
    if serving := facts.topology.kubelet.serving_certificates:
        form = _field("cluster.extraManifests", [_mentions(serving.approver), _mentions(serving.metrics_server)])
        yield _setting("kubelet.servingCertificates", "controlplane/41-serving-certificates", form)
    if gitops := facts.topology.manifests.gitops:
        patch = f"controlplane/68-{gitops.tool}"
        source = _mentions(gitops.repository, gitops.path, gitops.revision, "prune: true" if gitops.prune else "")
        yield _setting("manifests.gitops", patch, _field("cluster.inlineManifests", [{"contents": source}]))
        if gitops.is_over_ssh:
            key = _mentions(*gitops.known_hosts, "identity:") if gitops.tool == "flux" else _mentions("sshPrivateKey:")
            yield _setting("manifests.gitops", f"{patch}-key", _field("cluster.inlineManifests", [{"contents": key}]))


def _talos_access(facts: NodeFacts) -> Iterator[Setting]:
    """Require Talos API access from Kubernetes for the roles of `talosAccess`, and its audit rule as the first one."""
    if not (facts.node.is_controlplane and facts.topology.talos_access):
        return
    lists = {"allowedRoles": list(facts.topology.talos_access_groups), "allowedKubernetesNamespaces": [NAMESPACE]}
    field = _field("machine.features.kubernetesTalosAPIAccess", {"enabled": True, **lists})
    yield Setting(
        "talosAccess", ACCESS_SOURCE, _by_contract(facts, field, _document("KubeTalosAPIAccessConfig", lists))
    )
    rules = _field(
        "cluster.apiServer.auditPolicy.rules", lambda rules: isinstance(rules, list) and rules[:1] == [AUDIT_RULE]
    )
    yield Setting("talosAccess", AUDIT_SOURCE, (rules,))


def _managed_values(facts: NodeFacts) -> Iterator[Setting]:
    for settings in (_cluster_values, _node_values, _install_disk, _derived_arguments):
        yield from settings(facts)


def _cluster_values(facts: NodeFacts) -> Iterator[Setting]:
    topology, network = facts.topology, facts.topology.network
    yield _exact("name", "", _field("cluster.clusterName", topology.name))
    yield _exact("endpoint", "", _field("cluster.controlPlane.endpoint", topology.endpoint.url))
    for name, value in (
        ("dnsDomain", network.dns_domain),
        ("podSubnets", network.pod_subnets),
        ("serviceSubnets", network.service_subnets),
    ):
        form = _field(f"cluster.network.{name}", value)
        default = default_pod_network()[name] if topology.is_taken_over else ""  # an imported config may omit it
        yield _exact(f"network.{name}", "all/30-cluster-network", form, default=default)
    form = _field("cluster.discovery.enabled", network.discovery)
    switch = _document("DiscoveryServiceConfig/default", network.discovery)
    yield _exact("network.discovery", "all/35-discovery", form, default=False, switch=switch)
    for image in IMAGES:
        yield _exact("versions.kubernetes", "", Form(MAIN, image, str(topology.versions.kubernetes)))
    if not facts.node.is_controlplane:
        return
    patch = "controlplane/30-cluster-network"
    form, switch = _field("cluster.network.cni.name", network.cni), _document("KubeFlannelCNIConfig", network.cni)
    yield _exact("network.cni", patch, form, default="flannel", switch=switch)
    form = _field("cluster.proxy.disabled", not network.kube_proxy)
    switch = _document("KubeProxyConfig", network.kube_proxy, "enabled")
    yield _exact("network.kubeProxy", patch, form, default=False, switch=switch)
    key, is_allowed = "allowSchedulingOnControlPlanes", topology.allow_scheduling_on_control_planes
    switch = _document("KubeNodeConfig", is_allowed, "taints", "node-role.kubernetes.io/control-plane")
    yield _exact(key, "controlplane/65-scheduling", _field(f"cluster.{key}", is_allowed), default=False, switch=switch)
    if "api-server-documents" not in topology.versions.documents:
        for flag, text in facts.api_server_arguments.items():
            yield _exact("apiServer.oidc", "controlplane/55-oidc", _field(f"cluster.apiServer.extraArgs.{flag}", text))
    elif topology.api_server.oidc:
        form = _document("KubeAuthenticationConfig", facts.authentication["jwt"], "configuration", "jwt")
        yield _exact("apiServer.oidc", "controlplane/55-oidc", form)


def _node_values(facts: NodeFacts) -> Iterator[Setting]:
    node, site = facts.node, facts.site
    yield _exact("role", "", _field("machine.type", node.machine_type), hint="the node's role")
    if node.zone:
        form = Form(MAIN, ("machine", "nodeLabels", "topology.kubernetes.io/zone"), node.zone)
        yield _exact("zone", "all/42-zone", form, hint="the node's zone")
    section = f"zones.{node.zone}" if node.zone else "network"
    for name, url in (("http_proxy", site.proxy.http), ("https_proxy", site.proxy.https)) if site.proxy else ():
        if url:
            form = _field(f"machine.env.{name}", url)
            yield _exact(_site_key(facts, "proxy", "proxy"), "all/27-proxy", form, hint=f"{section}.proxy")
    for registry in sorted(site.registries_with_paths):
        mirror = ("machine", "registries", "mirrors", registry)
        form = Form(MAIN, (*mirror, "overridePath"), True)
        yield _exact(f"{section}.registryMirrors", "", form, when=methodcaller("find", *mirror))
    if facts.topology.kubelet.serving_certificates:
        form = _field("machine.kubelet.extraArgs.rotate-server-certificates", True)
        yield _exact("kubelet.servingCertificates", "all/40-kubelet", form)


def _install_disk(facts: NodeFacts) -> Iterator[Setting]:
    """Yield the disk and its selector. Errors at either can come from the same patch, so both have both forms."""
    disk, platform = facts.node.selected_disk, facts.topology.platform
    has_document = "install-document" in facts.topology.versions.documents
    key, hint = ("installDisk", "the node's installDisk") if disk else ("platform.kind", "")
    patch = f"platform/{platform.kind}/15-install" if disk and not has_document else "all/15-install"

    def install(field: str, value: object, **options: Any) -> Setting:
        both = (_field(f"machine.install.{name}", None) for name in ("disk", "diskSelector"))
        return _exact(key, patch, _field(f"machine.install.{field}", value), *both, hint=hint, **options)

    def in_document(config: Configuration) -> bool:  # an imported node can have it with an older contract
        return has_document or any(config.of_kind("UnattendedInstallConfig"))

    def names_device(config: Configuration) -> bool:
        return not (in_document(config) and config.find("machine", "install", "diskSelector"))

    if disk is None:
        display = f"match: {facts.install_expression}" if has_document else f"disk: {platform.system_disk}"
        yield install("disk", platform.system_disk, default=_GENERATED_DISK, when=names_device)
        yield install("diskSelector", "", display=display)
        return

    def matches_only_device(config: Configuration) -> object:
        return in_document(config) and disk.ambiguous and disk.path and config.find("machine", "install", "disk")

    def has_expression(config: Configuration) -> bool:
        return in_document(config) and not matches_only_device(config)

    if not has_document:
        selector = "" if disk.path else facts.disk_selector(disk)
        options = {"display": disk.path or selector, "when": lambda config: not in_document(config)}
        yield install("disk", disk.path or _GENERATED_DISK, default=_GENERATED_DISK, **options)
        yield install("diskSelector", selector, **options)
    yield install("disk", disk.path, when=matches_only_device)
    yield install("diskSelector.match", facts.install_expression, when=has_expression)


def _derived_arguments(facts: NodeFacts) -> Iterator[Setting]:
    """Yield the component arguments that would override what Talos derives from the config. They may be absent."""
    network, node = facts.topology.network, facts.node
    pods, services = (",".join(map(str, subnets)) for subnets in (network.pod_subnets, network.service_subnets))
    families = {subnet.version for subnet in network.pod_subnets}
    node_ips = ",".join(str(ip) for ip in node.addresses if ip.version in families)
    for key, path, value in (
        ("address", "machine.kubelet.extraArgs.node-ip", node_ips),
        ("name", "machine.kubelet.extraArgs.hostname-override", node.name),
        ("address", "cluster.apiServer.extraArgs.advertise-address", str(node.address)),
        ("network.serviceSubnets", "cluster.apiServer.extraArgs.service-cluster-ip-range", services),
        ("network.serviceSubnets", "cluster.controllerManager.extraArgs.service-cluster-ip-range", services),
        ("network.podSubnets", "cluster.controllerManager.extraArgs.cluster-cidr", pods),
        ("network.podSubnets", "cluster.proxy.extraArgs.cluster-cidr", pods),
        ("network.dnsDomain", "machine.kubelet.extraArgs.cluster-domain", network.dns_domain),
        ("address", "cluster.etcd.extraArgs.advertise-client-urls", Endpoint(str(node.address), 2379).url),
        ("address", "cluster.etcd.extraArgs.initial-advertise-peer-urls", Endpoint(str(node.address), 2380).url),
        ("network.dnsDomain", "machine.kubelet.extraConfig.clusterDomain", network.dns_domain),
    ):
        yield _exact(key, "", _field(path, value), default=value, hint=key if "." in key else f"the node's {key}")
    # With a KubeProxyConfig, Talos puts the subnets into kube-proxy's config file unless that has the key.
    yield _exact("network.podSubnets", "", _document("KubeProxyConfig", pods, "config", "clusterCIDR"), default=pods)


SETTINGS: Mapping[str, Callable[[NodeFacts], Iterator[Setting]]] = {
    MANAGED_FIELD: _managed_values,
    "unapplied-hostname": _hostname,
    "unapplied-installer": _installer,
    "unapplied-reboot-mode": _reboot_mode,
    "unapplied-network": _network,
    "unapplied-other-links": _other_links,
    "unapplied-dns": _dns,
    "unapplied-time": _time,
    "unapplied-proxy": _proxy,
    "unapplied-registries": _registries,
    "unapplied-firewall": _firewall,
    "unapplied-kubeprism": _kubeprism,
    "unapplied-kubelet": _kubelet,
    "unapplied-role": _role,
    "unapplied-disk-encryption": _disk_encryption,
    "unapplied-volumes": _volumes,
    "unapplied-certificates": _certificates,
    "unapplied-etcd": _etcd,
    "unapplied-manifests": _manifests,
    "unapplied-talos-access": _talos_access,
}
"""The settings by check id. Each topic has its own id, so that waiving one does not hide the loss of another.

The exact settings share one id."""
UNAPPLIED_CHECKS = {check: settings for check, settings in SETTINGS.items() if check != MANAGED_FIELD}
