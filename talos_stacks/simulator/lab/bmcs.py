"""Point the BMCs in the lab's copy of a stack file at the lab's Redfish emulator."""

from collections.abc import Mapping
from importlib.util import find_spec
from typing import Any
from urllib.parse import urlsplit

from talos_stacks.lifecycle.servers.spec import GUIDE
from talos_stacks.project import PROJECT
from talos_stacks.simulator import control
from talos_stacks.simulator.errors import LabError
from talos_stacks.simulator.lab.passphrase import Passphrase
from talos_stacks.simulator.run import Run
from talos_stacks.simulator.stackfile import StackFile, parse_address

_SECRETS = (("usernameSecret", "bmcUsername", "username"), ("passwordSecret", "bmcPassword", "password"))
"""The key that names a secret, its default, and the emulator's credential that becomes its value."""


def check_bmcs(stack: StackFile, *, is_isolated: bool) -> None:
    """Raise LabError if a stack has BMCs that the lab cannot simulate."""
    if not stack.bmcs:
        return
    if find_spec("sushy_tools") is None:
        raise LabError(
            f"{stack.path.name} has a BMC, which the lab simulates with sushy-tools, but that is not installed;"
            f" install the extra `redfish` as in {GUIDE}#requirements"
        )
    if not is_isolated and not parse_address(urlsplit(stack.factory).hostname or ""):
        raise LabError(
            f"{stack.path.name} has a BMC, which would download its ISO from the real {stack.factory}; use an isolated"
            " network, or set imageFactory to a loopback address such as https://127.0.10.2:8443"
        )


def redirect_bmcs(stack: StackFile, config: dict[str, Any], run: Run, passphrase: Passphrase) -> None:
    """Give each BMC the emulator's URL, fingerprint and credentials. Before the simulator runs, remove the BMCs.

    Each node gets a key of its own, which overrides that of a range, a role or a YAML anchor.
    """
    if not stack.bmcs:
        return
    settings = run.settings()
    check_bmcs(stack, is_isolated=bool(settings.get("sealed")))
    access = settings.get("bmc") or (_start_emulator(run, passphrase) if settings.get("ready") else None)
    entries = _node_entries(stack, config)
    own = {entry.get("name"): entry for entry in entries if isinstance(entry, dict) and "count" not in entry}
    addresses = {node["name"]: node["address"] for node in stack.nodes}
    for name, bmc in stack.bmcs.items():
        if name not in own:
            entries.append(own.setdefault(name, {"name": name}))
        if access is None:
            own[name]["bmc"] = None
            continue
        own[name]["bmc"] = {
            **{key: value for key, value in bmc.items() if key not in ("ca", "isoMirror")},
            "url": f"{access['url']}/redfish/v1/Systems/{addresses.get(name, name)}",  # a renamed node keeps its server
            "fingerprint": access["fingerprint"],
        }
        for key, default, credential in _SECRETS:
            config[f"{PROJECT}:{bmc.get(key, default)}"] = {"secure": access[credential]}


def _node_entries(stack: StackFile, config: Mapping[str, Any]) -> list[Any]:
    cluster = config.get(f"{PROJECT}:cluster") or config.get("cluster")
    if isinstance(cluster, dict) and isinstance(nodes := cluster.get("nodes"), list):
        return nodes
    raise LabError(f"{stack.path.name}: the lab cannot replace the BMCs; put the nodes directly in {PROJECT}:cluster")


def _start_emulator(run: Run, passphrase: Passphrase) -> dict[str, str]:
    """Start the emulator, and keep its URL, fingerprint and encrypted credentials for all later copies."""
    access = control.start_bmcs(at=run.socket)
    access |= {credential: passphrase.encrypt(access[credential]) for _, _, credential in _SECRETS}
    run.save(bmc=access)
    return access
