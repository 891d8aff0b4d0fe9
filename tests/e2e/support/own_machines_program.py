"""The ``__main__.py`` of a project that creates its machines with the lab's provider, and has its topology in Python.

It reads these keys of the namespace ``own``:

- ``controlPlanes`` and ``workers``: the numbers of the nodes ``cp-1``, ... and ``worker-1``, ...
- ``versions`` and ``talos``: the topology's versions, and another Talos version.
- ``cloud``: whether the machines boot a disk image, and not an ISO. It has the first Talos version, or their ``boots``.
- ``topology``: further keys of the topology.
- ``machines``: settings by node name, or under ``all``. Those in ``INPUTS`` go to the machine. ``disk`` is the image of
  its Disk, and ``node`` has further keys of the node. ``deleteBeforeReplace`` is Pulumi's option, and ``diskFirst`` is
  that option of the Disk. ``options: false`` leaves out ``machine_options``, and ``linked: false`` also the
  node's ``machine``, which needs a fixed ``address``. ``pool`` gives the machine a component as its parent.
- ``retired``: the address of each node that retires in the update that deletes its machine.
"""

import pulumi

import talos_stacks

NETWORK = "10.40.0.0/24"
INPUTS = ("image", "size", "labels", "address")
INSTALL_DISK = {"installDisk": {"busPath": "/pci0000:00/0000:00:05.0/virtio2"}}
EMPTY_SCHEMATIC = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"


class Disk(pulumi.CustomResource):
    def __init__(self, name, image, opts):
        super().__init__("lab:index:Disk", name, {"image": image}, opts)


class Machine(pulumi.CustomResource):
    address: pulumi.Output[str]

    def __init__(self, name, inputs, opts):
        super().__init__("lab:index:Machine", name, {"name": name, "network": NETWORK, "address": None, **inputs}, opts)


def create_machine(name, settings):
    inputs = {key: settings[key] for key in INPUTS if key in settings}
    if "disk" in settings:
        opts = pulumi.ResourceOptions(delete_before_replace=settings.get("diskFirst"))
        inputs["disk"] = Disk(name, settings["disk"], opts).id
    opts = pulumi.ResourceOptions(delete_before_replace=settings.get("deleteBeforeReplace"))
    if settings.get("pool"):
        opts.parent = pool
    if settings["linked"] and settings["options"]:
        opts = talos_stacks.machine_options(opts)
    return Machine(name, inputs, opts)


pool = pulumi.ComponentResource("own:index:Pool", "pool")
config = pulumi.Config("own")
versions = config.require_object("versions")
is_cloud = config.get_bool("cloud")
overrides = config.get_object("machines") or {}
defaults = {"image": "first", "size": "small", "linked": True, "options": True, **overrides.get("all", {})}
roles = {f"cp-{number + 1}": "controlplane" for number in range(config.require_int("controlPlanes"))}
roles |= {f"worker-{number + 1}": "worker" for number in range(config.require_int("workers"))}
retired = config.get_object("retired") or {}

nodes = []
unlinked = []
for name, role in roles.items():
    settings = defaults | overrides.get(name, {})
    if is_cloud:
        folder = f"https://factory.talos.dev/image/{EMPTY_SCHEMATIC}/{settings.get('boots', versions['talos'])}"
        settings["image"] = f"{folder}/nocloud-amd64.raw.xz#{settings['image']}"
    node = {"name": name, "role": role, **({} if is_cloud else INSTALL_DISK)}
    if name in retired:
        nodes.append(node | {"address": retired[name], "retire": True})
        continue
    machine = create_machine(name, settings)
    if settings["linked"]:
        node |= {"address": machine.address, "machine": machine}
    else:
        node["address"] = settings["address"]
        unlinked.append(machine)
    nodes.append(node | settings.get("node", {}))

topology = {
    "name": "own",
    "versions": {**versions, "talos": config.get("talos") or versions["talos"]},
    "secrets": {"generate": True},
    "network": {"nodes": NETWORK, "vip": "10.40.0.5", "interface": "eth0"},
    "platform": {"kind": "bare-metal", "talosPlatform": "nocloud" if is_cloud else "metal"},
    "nodes": nodes,
    **(config.get_object("topology") or {}),
}
cluster = talos_stacks.Cluster("own", talos_stacks.ClusterArgs(topology), pulumi.ResourceOptions(depends_on=unlinked))
for key, value in cluster.outputs.items():
    pulumi.export(key, value)
