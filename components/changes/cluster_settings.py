"""Rules for the cluster's subnets, name, endpoint and load balancers."""

from collections.abc import Iterator
from dataclasses import replace

from talos_stacks.findings import Finding, merge_by_node
from talos_stacks.machineconfig.checks.firewall import NODE_PORTS_CHECK, check_closed_node_ports, closes_node_ports
from talos_stacks.machineconfig.firewall import RuleSet
from talos_stacks.machineconfig.immutable_fields import changed_bootstrap_fields

from .change import StackChange

_ETCD_SUBNETS = ("cluster", "etcd", "advertisedSubnets")


def check_subnets(change: StackChange) -> Iterator[Finding]:
    """Reject a change of the pod or service subnets."""
    network = change.topology.network
    subnets = {"podSubnets": network.pod_subnets, "serviceSubnets": network.service_subnets}
    for old, node in change.control_planes[:1]:
        for field in changed_bootstrap_fields(old.text, change.render_text(node)):
            key = str(field.setting[-1])
            if field.setting[:-1] == ("cluster", "network") and key in subnets:
                yield Finding.at(
                    ("network", key),
                    ", ".join(map(str, subnets[key])),
                    f"is not what this cluster was created with; {field.consequence}",
                    "restore the previous value",
                )


def check_load_balancers(change: StackChange) -> Iterator[Finding]:
    """Reject a change of ``firewall`` that closes the NodePorts which the platform's load balancers can reach now."""
    if not (change.topology.firewall and change.topology.network.kube_proxy):
        return
    findings: list[Finding] = []
    for old, node in change.existing_nodes:
        final = change.render(node) if old.configuration.find("cluster", "externalCloudProvider") else None
        closed = list(check_closed_node_ports(final)) if final else []
        if closed and not closes_node_ports(RuleSet.of(old.configuration)):
            findings += closed
    yield from merge_by_node(replace(finding, check=NODE_PORTS_CHECK) for finding in findings)


def check_name(change: StackChange) -> Iterator[Finding]:
    """Warn about what a new cluster name changes on the platform.

    `config_impact` reports the machine config's field.
    """
    old, new = change.state.cluster_name, change.topology.name
    if change.platform.uses_cluster_name and old not in ("", new):
        effect = change.platform.messages.cluster_rename
        message = f"is not the name that this cluster was created with ({old}): {effect}"
        yield Finding.at(("name",), new, message, f"restore {old}, unless this is intended")


def check_endpoint(change: StackChange) -> Iterator[Finding]:
    """Warn that exported kubeconfigs keep the old endpoint."""
    new = change.topology.endpoint.url
    for applied, node in change.control_planes[:1]:
        old, final = applied.configuration.endpoint, change.render(node)
        if final and old not in ("", new, final.configuration.endpoint):
            message = f"is not the endpoint in the kubeconfig output ({old}), which this update changes"
            yield Finding.at(("endpoint",), new, message, "export it again afterward, because copies keep the old one")


def check_excluded_endpoint(change: StackChange) -> Iterator[Finding]:
    """Warn before the reboots that keep etcd off the endpoint's address. An external load balancer needs none."""
    address = change.topology.unexplained_endpoint
    if address is None:
        return
    exclusion = f"!{address}/{address.max_prefixlen}"
    for old, node in change.existing_nodes:
        final = change.render(node) if node.is_controlplane else None
        if final is None:
            continue
        before, after = (config.find(*_ETCD_SUBNETS) or () for config in (old.configuration, final.configuration))
        if exclusion in after and exclusion not in before:
            message = "may move between nodes, so this update keeps etcd off it, which reboots the control plane nodes"
            hint = "if another machine holds the address, list it in apiServer.loadBalancers to avoid that"
            yield Finding.at(("endpoint",), change.topology.endpoint.url, message, hint)
            return
