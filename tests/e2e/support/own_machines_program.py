"""The ``__main__.py`` of a project that creates its machines with the lab's provider, and has its topology in Python.

It reads these keys of the namespace ``own``:

- ``versions``: the topology's versions.
- ``pki``: the files of a kubeadm PKI, as a secret. Only the first update needs it.
- ``machines``: the settings of each node's machine, by node name. Those in ``INPUTS`` go to the machine. ``disk`` is
  the image of its Disk. ``deleteBeforeReplace`` is Pulumi's option, and ``diskFirst`` is that option of the Disk.
  ``retired`` is the address of a node that retires in the update that deletes its machine.
"""

import pulumi

import talos_stacks

NETWORK = "10.40.0.0/24"
INPUTS = ("size", "labels", "address")


class Disk(pulumi.CustomResource):
    def __init__(self, name, image, opts):
        super().__init__("lab:index:Disk", name, {"image": image}, opts)


class Machine(pulumi.CustomResource):
    address: pulumi.Output[str]

    def __init__(self, name, inputs, opts):
        super().__init__("lab:index:Machine", name, {"name": name, "network": NETWORK, "address": None, **inputs}, opts)


def create_node(name, settings, image):
    node = {"name": name, "role": "controlplane" if name.startswith("cp-") else "worker"}
    if "retired" in settings:
        return node | {"address": settings["retired"], "retire": True}
    inputs = {"image": image} | {key: settings[key] for key in INPUTS if key in settings}
    if "disk" in settings:
        opts = pulumi.ResourceOptions(delete_before_replace=settings.get("diskFirst"))
        inputs["disk"] = Disk(name, settings["disk"], opts).id
    opts = pulumi.ResourceOptions(delete_before_replace=settings.get("deleteBeforeReplace"))
    machine = Machine(name, inputs, talos_stacks.machine_options(opts))
    return node | {"address": machine.address, "machine": machine}


config = pulumi.Config("own")
topology = {
    "name": "own",
    "versions": config.require_object("versions"),
    "network": {"nodes": NETWORK, "vip": "10.40.0.5", "interface": "eth0"},
    "platform": {"kind": "bare-metal", "talosPlatform": "nocloud"},
}
images = talos_stacks.BootImages("images", talos_stacks.BootImagesArgs.from_topology(topology))
topology["nodes"] = [create_node(*machine, images.url()) for machine in config.require_object("machines").items()]
secrets_args = talos_stacks.MachineSecretsArgs.from_pki(topology, config.get_secret_object("pki"))
secrets = talos_stacks.MachineSecrets("secrets", secrets_args)
cluster = talos_stacks.Cluster("own", talos_stacks.ClusterArgs(topology, secrets=secrets, images=images))
for key, value in cluster.outputs.items():
    pulumi.export(key, value)
