"""Patches for the configurations of simulated machines."""

from tests.documents import document

SCHEMATIC = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
"""The schematic without extensions."""


def deletion(kind: str, **name: str) -> str:
    """Return a patch that deletes a document."""
    return document(kind, **name, **{"$patch": "delete"})


def joined(*documents: str) -> str:
    """Return one patch with several documents."""
    return "\n---\n".join(documents)


def route(destination: str, gateway: str = "") -> str:
    """Return a patch that adds a route to eth0, which keeps its DHCP client."""
    entry = {"destination": destination} | ({"gateway": gateway} if gateway else {})
    return joined(document("LinkConfig", name="eth0", routes=[entry]), document("DHCPv4Config", name="eth0"))


NO_CNI = deletion("KubeFlannelCNIConfig")
"""For control plane nodes. A worker's configuration names no CNI plugin."""


def installer(version: str) -> str:
    """Return the Image Factory's installer of a Talos release."""
    return f"factory.talos.dev/metal-installer/{SCHEMATIC}:{version}"


def install_on(match: str, image: str = "") -> str:
    """Return a patch that installs Talos on the disk that a CEL expression selects."""
    fields = {"installer": {"image": image}} if image else {}
    return document("UnattendedInstallConfig", provisioning={"diskSelector": {"match": match}}, **fields)
