"""Answers to `talos-stacks new` for each platform."""

MACHINES = {
    "controlplanes": "10.20.0.111 10.20.0.112 10.20.0.113",
    "workers": "10.20.0.121",
    "network.vip": "10.20.0.5",
}
DISK = "/dev/disk/by-path/pci-0000:00:17.0-ata-1"
ID = "2b6f0c1e-94d7-4f0a-8a35-5c1d7e9b2f40"
PLATFORMS = {
    "bare-metal": {"nodes.installDisk": DISK},
    "proxmox": {"platform.endpoint": "https://pve.example.internal:8006", "nodes.memory": "16384"},
    "openstack": {
        "platform.authUrl": "https://cloud.example.net:5000/v3",
        "platform.applicationCredential": ID.replace("-", ""),
        "platform.externalNetwork": ID,
    },
    "scaleway": {
        "apiServer.loadBalancers": "10.20.0.6",
        "platform.project": ID,
        "platform.gateway.address": "203.0.113.10",
        "platform.gateway.ip": ID,
        "firewall.talosApi": "198.51.100.7",
    },
}
GATEWAY = "203.0.113.20"
OUTSIDE = {"platform.gateway.address": GATEWAY, "firewall.talosApi": "198.51.100.7"}
"""The further answers of an OpenStack user outside the cloud."""

_NO_FIREWALL = {"firewall.talosApi": ""}
VARIANTS = {
    "bare-metal": ("bare-metal", {"controlplanes": "10.20.0.111", "workers": "none"}),
    "proxmox": ("proxmox", {"controlplanes": "10.20.0.11"}),
    "openstack-outside": ("openstack", OUTSIDE),
    "openstack-routed": ("openstack", {}),
    "openstack-inside": (
        "openstack",
        {"platform.externalNetwork": "", "platform.network.id": ID, "platform.network.subnet": f"{ID[:-1]}1"},
    ),
    **{
        f"scaleway-{mode}": ("scaleway", {"platform.talosApi.open": mode} | ({} if mode != "false" else _NO_FIREWALL))
        for mode in ("during-up", "true", "false")
    },
}
"""The platform and the answers of each kind of stack that `new` writes. An empty answer is not given."""

_LAN = {
    "controlplanes": "192.168.1.121 192.168.1.122 192.168.1.123",
    "workers": "192.168.1.131",
    "network.vip": "192.168.1.120",
}
GUIDES = {
    "bare-metal": {"name": "office", **_LAN},
    "proxmox": {"name": "home", **_LAN, "nodes.memory": "8192"},
    "openstack": {
        "name": "cloud",
        "controlplanes": "10.20.0.11 10.20.0.12 10.20.0.13",
        "workers": "10.20.0.21",
        "platform.applicationCredential": "0d5c1f6be2a44d7c8f0f3c9a7b6e5d41",
        "platform.externalNetwork": "5f0e7c52-3b1d-4d43-9c55-2f1d8c1e7a90",
        **OUTSIDE,
    },
    "scaleway": {
        "name": "paris",
        "controlplanes": "172.16.20.11 172.16.20.12 172.16.20.13",
        "workers": "172.16.20.21",
        "apiServer.loadBalancers": "172.16.20.5",
        "platform.gateway.ip": "9d3e5a72-1c48-4b6f-b0d9-e27a6c8f4513",
    },
}
"""The answers with which each platform's guide differs from the ones above."""


def arguments(platform: str, **overrides: str) -> list[str]:
    answers = {**MACHINES, **PLATFORMS[platform], **overrides}
    if platform == "scaleway":
        del answers["network.vip"]
    return [
        "--platform",
        platform,
        *(word for key, value in answers.items() if value for word in ("--set", f"{key}={value}")),
    ]
