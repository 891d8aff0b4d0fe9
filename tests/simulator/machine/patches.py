"""Patches for the configurations of simulated machines."""

import json


def document(kind: str, **fields: object) -> str:
    """Return a patch with one typed document."""
    return json.dumps({"apiVersion": "v1alpha1", "kind": kind, **fields})


def joined(*documents: str) -> str:
    """Return one patch with several documents."""
    return "\n---\n".join(documents)


def route(destination: str, gateway: str = "") -> str:
    """Return a patch that adds a route to eth0, which keeps its DHCP client."""
    entry = {"destination": destination} | ({"gateway": gateway} if gateway else {})
    return joined(document("LinkConfig", name="eth0", routes=[entry]), document("DHCPv4Config", name="eth0"))


NO_CNI = document("KubeFlannelCNIConfig", **{"$patch": "delete"})
"""For control plane nodes. A worker's configuration names no CNI plugin."""
