"""A Talos cluster on Hetzner Cloud. This program has run only under mocks, never at Hetzner."""

import pulumi
import pulumi_hcloud as hcloud

from talos_stacks import BootImages, BootImagesArgs, Cluster, ClusterArgs, machine_options

config = pulumi.Config()
settings = {
    "name": "hetzner",
    "versions": {"talos": "v1.15.0", "kubernetes": "v1.36.8", "contract": "v1.15"},
    "platform": {"kind": "bare-metal", "talosPlatform": "hcloud"},
    "network": {"nodes": "auto"},
}
images = BootImages("images", BootImagesArgs.from_topology(settings))
pulumi.export("imageUrl", images.url())  # `pulumi preview` shows it. Make the snapshot from it.

roles = {f"cp-{number}": "controlplane" for number in (1, 2, 3)}
roles |= {f"worker-{number + 1}": "worker" for number in range(config.get_int("workers", 2))}
ips = {name: hcloud.PrimaryIp(name, type="ipv4", location="fsn1", auto_delete=False) for name in roles}

api = hcloud.LoadBalancer("api", load_balancer_type="lb11", location="fsn1")
hcloud.LoadBalancerService("api", load_balancer_id=api.id, protocol="tcp", listen_port=6443, destination_port=6443)
hcloud.LoadBalancerTarget(
    "api", load_balancer_id=api.id.apply(int), type="label_selector", label_selector="talos-role=controlplane"
)

# A new machine accepts a config from anyone, so it is behind the firewall from its first boot.
own = [pulumi.Output.concat(address, "/32") for address in (api.ipv4, *(ip.ip_address for ip in ips.values()))]
sources: list[pulumi.Input[str]] = [config.require("adminNetwork"), *own]
rules = [hcloud.FirewallRuleArgs(direction="in", protocol=it, port="any", source_ips=sources) for it in ("tcp", "udp")]
firewall = hcloud.Firewall("nodes", rules=rules)

nodes = []
for name, role in roles.items():
    server = hcloud.Server(
        name,
        server_type="cx23",
        location="fsn1",
        image=config.get("snapshot"),
        labels={"talos-role": role},
        public_nets=[{"ipv4_enabled": True, "ipv4": ips[name].id.apply(int), "ipv6_enabled": False}],
        firewall_ids=[firewall.id.apply(int)],
        # A new snapshot is only for new machines. A replacement needs the address of the old machine.
        opts=machine_options(pulumi.ResourceOptions(ignore_changes=["image"], delete_before_replace=True)),
    )
    is_retired = name in config.get_object("retire", [])
    nodes.append({"name": name, "role": role, "address": ips[name].ip_address, "machine": server, "retire": is_retired})

topology = {**settings, "endpoint": pulumi.Output.concat("https://", api.ipv4, ":6443"), "nodes": nodes}
cluster = Cluster("main", ClusterArgs(topology, images=images))
pulumi.export("kubeconfig", cluster.kubeconfig)
pulumi.export("talosconfig", cluster.talosconfig)
