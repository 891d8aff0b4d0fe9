"""The ``REAL_*`` variables that only a run on Proxmox VE has, and the VMs that they describe."""

import re
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from talos_stacks.clients.proxmox import is_token

REQUIRED = {
    "REAL_PROXMOX_URL": "the URL of the API, such as https://pve.example.internal:8006",
    "REAL_PROXMOX_HOST": "the name of the host in the web interface, such as pve",
    "REAL_PROXMOX_DATASTORE": "the datastore for the disks, such as local-lvm",
    "REAL_PROXMOX_TOKEN_FILE": "the path of a file that contains USER@REALM!NAME=SECRET",
    "REAL_CONTROL_PLANES": "an unused address for the control plane node",
    "REAL_WORKER": "an unused address for the worker",
    "REAL_SUBNET": "the subnet of those addresses, in CIDR notation",
    "REAL_GATEWAY": "the gateway of the subnet",
    "REAL_TALOS": "the Talos version to start with",
    "REAL_TALOS_UPGRADE": "the Talos version to upgrade to",
    "REAL_KUBERNETES": "the Kubernetes version",
}
OPTIONAL = ("REAL_PROXMOX_VM_IDS",)
INAPPLICABLE = ("REAL_INSTALL_DISK", "REAL_KUBERNETES_UPGRADE", "REAL_UNUSED_ADDRESS", "REAL_RECORD")
STACK_FILE_PATHS = {
    "REAL_PROXMOX_URL": ("platform", "endpoint"),
    "REAL_PROXMOX_HOST": ("platform", "host"),
    "REAL_PROXMOX_DATASTORE": ("platform", "datastore"),
}
CONTROL_PLANE_SIZE = {"cores": 2, "memory": 4096, "diskSize": 16}
WORKER_SIZE = {"cores": 2, "memory": 2048, "diskSize": 16}


def is_for_proxmox(environment: Mapping[str, str]) -> bool:
    return any(name.startswith("REAL_PROXMOX") and value.strip() for name, value in environment.items())


def read_token(values: Mapping[str, str], errors: list[str]) -> str:
    """Return the API token, and add to ``errors``. No error quotes the variable, which may be the token by mistake."""
    name = "REAL_PROXMOX_TOKEN_FILE"
    if name not in values:
        return ""
    try:
        token = Path(values[name]).expanduser().read_text().strip()
    except OSError, ValueError, RuntimeError:
        errors.append(f"{name}: cannot read the file; set the variable to {REQUIRED[name]}")
        return ""
    if not is_token(token):
        errors.append(f"{name}: the file has no API token; write one line of the form USER@REALM!NAME=SECRET")
    return token


def read_vms(values: Mapping[str, str], errors: list[str]) -> list[dict[str, Any]]:
    """Return the VM keys of the control plane node and the worker, and add to ``errors``."""
    sizes = [CONTROL_PLANE_SIZE, WORKER_SIZE]
    given = values.get("REAL_PROXMOX_VM_IDS")
    if given is None:
        return sizes
    if ids := re.fullmatch(r"([0-9]{1,9})[, ]+([0-9]{1,9})", given):
        return [{**size, "vmId": int(vm_id)} for size, vm_id in zip(sizes, ids.groups(), strict=True)]
    errors.append(f'REAL_PROXMOX_VM_IDS: "{given}" is not two numbers; name two free VM IDs, such as 9001,9002')
    return sizes
