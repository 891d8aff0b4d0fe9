"""A Talos cluster in a private network of Hetzner Cloud. This program has run only under mocks, never at Hetzner."""

import pulumi
import pulumi_hcloud as hcloud

from talos_stacks import BootImages, BootImagesArgs, Cluster, ClusterArgs, machine_options

NODE_NETWORK, API_ADDRESS = "10.0.1.0/24", "10.0.1.250"
config = pulumi.Config()
settings = {
    "name": "hetzner",
    "versions": {"talos": "v1.15.0", "kubernetes": "v1.36.8", "contract": "v1.15"},
    "platform": {"kind": "bare-metal", "talosPlatform": "hcloud"},
    "network": {"nodes": NODE_NETWORK},
    "apiServer": {"loadBalancers": [API_ADDRESS]},
    "waivers": [{"check": "open-security-groups", "reason": "Hetzner's firewall protects the public addresses"}],
}
images = BootImages("images", BootImagesArgs.from_topology(settings))
pulumi.export("imageUrl", images.url())  # `pulumi preview` shows it. Make the snapshot from it.

network_id = hcloud.Network("nodes", ip_range="10.0.0.0/16").id.apply(int)
subnet = hcloud.NetworkSubnet(
    "nodes", network_id=network_id, type="cloud", network_zone="eu-central", ip_range=NODE_NETWORK
)

api = hcloud.LoadBalancer("api", load_balancer_type="lb11", location="fsn1")
attachment = hcloud.LoadBalancerNetwork("api", load_balancer_id=api.id.apply(int), subnet_id=subnet.id, ip=API_ADDRESS)
hcloud.LoadBalancerService("api", load_balancer_id=api.id, protocol="tcp", listen_port=6443, destination_port=6443)
hcloud.LoadBalancerTarget(
    "api",
    load_balancer_id=attachment.load_balancer_id,
    type="label_selector",
    label_selector="talos-role=controlplane",
    use_private_ip=True,
)

# A new machine accepts a config from anyone, so it is behind the firewall from its first boot.
admin = [config.require("adminNetwork")]
firewall = hcloud.Firewall(
    "nodes", rules=[{"direction": "in", "protocol": "tcp", "port": "50000", "source_ips": admin}]
)

private = {f"cp-{number}": f"10.0.1.{10 + number}" for number in (1, 2, 3)}
private |= {f"worker-{number + 1}": f"10.0.1.{21 + number}" for number in range(config.get_int("workers", 2))}
nodes = []
for name, address in private.items():
    role = "controlplane" if name.startswith("cp-") else "worker"
    server = hcloud.Server(
        name,
        server_type="cx23",
        location="fsn1",
        image=config.get("snapshot"),
        labels={"talos-role": role},
        networks=[{"network_id": subnet.network_id, "ip": address, "alias_ips": []}],
        public_nets=[{"ipv4_enabled": True, "ipv6_enabled": False}],
        firewall_ids=[firewall.id.apply(int)],
        # A new snapshot is only for new machines. A replacement needs the address of the old machine.
        opts=machine_options(pulumi.ResourceOptions(ignore_changes=["image"], delete_before_replace=True)),
    )
    addresses = {"address": address, "publicAddress": server.ipv4_address}
    is_retired = name in config.get_object("retire", [])
    nodes.append({"name": name, "role": role, **addresses, "machine": server, "retire": is_retired})

access = {"kubernetesUrl": pulumi.Output.concat("https://", api.ipv4, ":6443")}
cluster = Cluster("main", ClusterArgs({**settings, "remoteAccess": access, "nodes": nodes}, images=images))
pulumi.export("kubeconfig", cluster.kubeconfig)
pulumi.export("talosconfig", cluster.talosconfig)
