"""Three control plane nodes with a data disk each, on every platform."""

from tests.e2e.support.small import small_cluster

DISK = {"disks": {"data": {"busPath": "/pci0000:00/0000:00:06.0/virtio3"}}}
VOLUMES = {
    "bare-metal": DISK,
    "proxmox": {"volumes": {"longhorn": {"slot": 1, "size": 100}}},
    "openstack": {"volumes": {"longhorn": {"size": 100}}},
    "scaleway": {"volumes": {"longhorn": {"size": 100}}},
}


def three_nodes(kind="bare-metal", worker=None, **volume):
    """Return three control plane nodes with a data disk. ``worker`` has the keys of a fourth node."""
    cluster = small_cluster(kind)
    control_plane, other = cluster["nodes"]
    cluster["nodes"] = [control_plane | {"name": "cp", "count": 3} | VOLUMES[kind]]
    if worker is not None:
        cluster["nodes"].append(other | {"name": "gpu"} | worker)
    if kind == "bare-metal":
        cluster["platform"]["volumes"] = {"longhorn": {"disk": "data", "minSize": "100GiB", **volume}}
    if kind != "scaleway":
        cluster["network"] |= {"vip": "10.30.0.100", "interface": "eth0"}
    else:
        cluster["endpoint"] = "https://k8s.example.net:6443"
    return cluster
