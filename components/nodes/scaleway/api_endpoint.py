"""The private load balancer in front of the Kubernetes API."""

import shlex

import pulumi
from pulumiverse_scaleway import loadbalancers

from talos_stacks.core.ports import KUBERNETES_API_PORT
from talos_stacks.topology import Topology
from talos_stacks.topology.platforms.scaleway.rules import load_balancer_addresses

from ...outputs.unknown import derived
from .deployed import Deployed
from .network import Network
from .provider import settings_of

_IDLE_TIMEOUT = "1h"
"""The defaults of 5 and 15 minutes disconnect an idle `kubectl exec` or `kubectl logs -f`."""


def create_load_balancer(
    topology: Topology, network: Network, deployed: Deployed, opts: pulumi.ResourceOptions
) -> None:
    """Create the load balancer, if the topology has one. Its address is reserved, so certificates can list it early.

    It balances and checks plain TCP: the API servers terminate TLS and reject anonymous requests.
    """
    settings, locality, name = settings_of(topology), network.locality, _name(topology)
    if not settings.load_balancer:
        return
    (address,) = load_balancer_addresses(topology)
    reserved = network.reserve("api", address, opts)
    # The provider finds no difference in another address, and would leave the load balancer on the old one.
    replacement = pulumi.ResourceOptions(replace_with=[reserved])
    if not deployed.has_frontend:  # It serves nothing yet, and its successor needs the address that it holds.
        replacement.delete_before_replace = True
    balancer = loadbalancers.LoadBalancer(
        "api",
        name=name,
        type=settings.load_balancer,
        assign_flexible_ip=False,
        private_networks=[
            loadbalancers.LoadBalancerPrivateNetworkArgs(private_network_id=network.id, ipam_ids=reserved.id)
        ],
        project_id=locality.project,
        zone=locality.zone,
        opts=pulumi.ResourceOptions.merge(opts, replacement),
    )
    checked = pulumi.Output.all(balancer.urn, balancer.ip_address).apply(
        lambda values: _check_private(balancer, deployed.has_frontend, *values)
    )
    loadbalancers.Frontend(
        "api",
        name=name,
        lb_id=balancer.id,
        backend_id=_backend(topology, balancer, opts).id,
        inbound_port=derived(topology, topology.endpoint.port, topology.endpoint_given),
        timeout_client=_IDLE_TIMEOUT,
        acls=_access_rules(topology),
        opts=pulumi.ResourceOptions.merge(opts, pulumi.ResourceOptions(depends_on=[checked])),
    )


def _access_rules(topology: Topology) -> list[loadbalancers.FrontendAclArgs] | None:
    """Reject the clients that the firewall does not list. The nodes cannot, as they see only the load balancer."""
    if not (topology.platform.keeps_kubernetes_api_open and topology.firewall):
        return None
    clients = (*topology.network.nodes, *topology.network.pod_subnets, *topology.firewall.kubernetes_api)
    # Scaleway reports a single address without its prefix length.
    subnets = [str(client).removesuffix("/32") for client in clients if client.version == 4]
    rule = loadbalancers.FrontendAclArgs(
        name="firewall",
        action=loadbalancers.FrontendAclActionArgs(type="deny"),
        match=loadbalancers.FrontendAclMatchArgs(ip_subnets=list(dict.fromkeys(subnets)), invert=True),
    )
    return [rule]


def _check_private(
    balancer: pulumi.Resource, has_frontend: bool, urn: str, public_address: str | None
) -> pulumi.Resource:
    """Return the load balancer, or raise ``pulumi.RunError`` if a new frontend would be on the Internet.

    Scaleway assigns a public address by default, and terraform-provider-scaleway 2.80.0 does not pass on the refusal.
    """
    if public_address:
        problem = f"platform.loadBalancer: the load balancer has the public address {public_address}"
        if not has_frontend:
            raise pulumi.RunError(
                f"{problem}, so the Kubernetes API was not put behind it; install the version of pulumiverse-scaleway"
                f" that talos-stacks pins, then run `talos-stacks up --replace {shlex.quote(urn)}`, which creates"
                " another load balancer"
            )
        pulumi.log.warn(f"{problem}, so the Kubernetes API is open to the Internet")
    return balancer


def _backend(
    topology: Topology, balancer: loadbalancers.LoadBalancer, opts: pulumi.ResourceOptions
) -> loadbalancers.Backend:
    return loadbalancers.Backend(
        "api",
        name=_name(topology),
        lb_id=balancer.id,
        forward_protocol="tcp",
        forward_port=KUBERNETES_API_PORT,
        server_ips=[str(node.address) for node in topology.controlplanes],
        health_check_tcp={},
        # With the defaults, detecting a failed control plane takes two minutes.
        health_check_delay="5s",
        health_check_timeout="3s",
        health_check_max_retries=2,
        timeout_server=_IDLE_TIMEOUT,
        timeout_tunnel=_IDLE_TIMEOUT,
        opts=opts,
    )


def _name(topology: Topology) -> str:
    return f"{topology.name}-api"
