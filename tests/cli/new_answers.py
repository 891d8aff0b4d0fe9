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


def arguments(platform: str, **overrides: str) -> list[str]:
    answers = {**MACHINES, **PLATFORMS[platform], **overrides}
    if platform == "scaleway":
        del answers["network.vip"]
    return [
        "--platform",
        platform,
        *(word for key, value in answers.items() for word in ("--set", f"{key}={value}")),
    ]
