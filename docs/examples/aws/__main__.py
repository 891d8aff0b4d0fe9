"""A Talos cluster in a VPC of AWS. This program has run only under mocks, never at AWS."""

import pulumi
from pulumi_aws import ec2, lb

from talos_stacks import Cluster, ClusterArgs, machine_options

NODE_NETWORK, ANYWHERE = "10.0.1.0/24", "0.0.0.0/0"
config = pulumi.Config()

vpc = ec2.Vpc("talos", cidr_block="10.0.0.0/16", enable_dns_hostnames=True)
subnet = ec2.Subnet("nodes", vpc_id=vpc.id, cidr_block=NODE_NETWORK)
gateway = ec2.InternetGateway("talos", vpc_id=vpc.id)
route = ec2.Route("out", route_table_id=vpc.main_route_table_id, destination_cidr_block=ANYWHERE, gateway_id=gateway.id)
group = ec2.SecurityGroup(
    "nodes",
    vpc_id=vpc.id,
    ingress=[
        {"protocol": "-1", "from_port": 0, "to_port": 0, "self": True},
        # A new machine accepts a config from anyone who reaches this port.
        {"protocol": "tcp", "from_port": 50000, "to_port": 50000, "cidr_blocks": [config.require("adminNetwork")]},
        {"protocol": "tcp", "from_port": 6443, "to_port": 6443, "cidr_blocks": [ANYWHERE]},
    ],
    egress=[{"protocol": "-1", "from_port": 0, "to_port": 0, "cidr_blocks": [ANYWHERE]}],
)

when_routed = pulumi.ResourceOptions(depends_on=[route])
api = lb.LoadBalancer("api", load_balancer_type="network", subnets=[subnet.id], opts=when_routed)
targets = lb.TargetGroup("api", port=6443, protocol="TCP", vpc_id=vpc.id)
forward = lb.ListenerDefaultActionArgs(type="forward", target_group_arn=targets.arn)
lb.Listener("api", load_balancer_arn=api.arn, port=6443, protocol="TCP", default_actions=[forward])

# A new AMI is only for new machines. A replacement takes over the Elastic IP of the old machine.
options = pulumi.ResourceOptions(ignore_changes=["ami"], delete_before_replace=True)
nodes = []
for name in ("cp-1", "cp-2", "cp-3", "worker-1", "worker-2"):
    server = ec2.Instance(
        name,
        ami=config.require("ami"),
        instance_type="t3.medium",
        subnet_id=subnet.id,
        vpc_security_group_ids=[group.id],
        root_block_device={"volume_size": 50},
        opts=machine_options(options),
    )
    public = ec2.Eip(name, instance=server.id, domain="vpc", opts=when_routed).public_ip
    role = "controlplane" if name.startswith("cp-") else "worker"
    nodes.append({"name": name, "role": role, "address": server.private_ip, "publicAddress": public, "machine": server})
    if role == "controlplane":
        lb.TargetGroupAttachment(name, target_group_arn=targets.arn, target_id=server.id)

topology = {
    "name": "aws",
    "versions": {"talos": "v1.15.0", "kubernetes": "v1.36.8", "contract": "v1.15"},
    "platform": {"kind": "bare-metal", "talosPlatform": "aws"},
    "endpoint": pulumi.Output.concat("https://", api.dns_name, ":6443"),
    "network": {"nodes": NODE_NETWORK},
    "nodes": nodes,
    "waivers": [{"check": "open-security-groups", "reason": "the security group protects the public addresses"}],
}
for key, value in Cluster("main", ClusterArgs(topology)).outputs.items():
    pulumi.export(key, value)
