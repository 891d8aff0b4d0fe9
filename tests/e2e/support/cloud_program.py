"""The ``__main__.py`` of a project whose machines are in a private network, and each have a public address too."""

import pulumi

import talos_stacks

NETWORK = "10.41.0.0/24"


class Machine(pulumi.CustomResource):
    address: pulumi.Output[str]
    publicAddress: pulumi.Output[str]  # noqa: N815 - the provider's name

    def __init__(self, name, inputs):
        networks = {"network": NETWORK, "address": None, "publicNetwork": "203.0.113.0/24", "publicAddress": None}
        super().__init__(
            "lab:index:Machine", name, {"name": name, **networks, **inputs}, talos_stacks.machine_options()
        )


config = pulumi.Config("own")
topology = {
    "name": "cloud",
    "versions": config.require_object("versions"),
    "platform": {"kind": "bare-metal", "talosPlatform": "hcloud"},
    "network": {"nodes": NETWORK, "vip": "10.41.0.5", "interface": "eth1"},
    "firewall": {"talosApi": ["0.0.0.0/0"], "kubernetesApi": ["0.0.0.0/0"]},
    "nodes": [],
}
images = talos_stacks.BootImages("images", talos_stacks.BootImagesArgs.from_topology(topology))
for name, inputs in config.require_object("machines").items():
    machine = Machine(name, {"image": images.url(), **inputs})
    addresses = {"address": machine.address, "publicAddress": inputs.get("publicAddress", machine.publicAddress)}
    role = "controlplane" if name.startswith("cp-") else "worker"
    topology["nodes"].append({"name": name, "role": role, "machine": machine, **addresses})
args = talos_stacks.ClusterArgs(topology, images=images, config_secrets={"hcloudVipToken": "token-of-the-cloud"})
for key, value in talos_stacks.Cluster("cloud", args).outputs.items():
    pulumi.export(key, value)
