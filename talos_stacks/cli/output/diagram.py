"""Draw a topology as Mermaid, text or JSON: its zones, nodes and roles, and the Kubernetes API endpoint."""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import asdict, dataclass
from typing import Any

from talos_stacks.topology import Loss, Node, Role, Topology

MAX_BOXES = 16
"""The most nodes of one role and zone that get their own boxes. More share one box, to stay readable."""
_STYLES = (
    "classDef controlplane fill:#dbeafe,stroke:#1d4ed8,color:#111827",
    "classDef worker fill:#f3f4f6,stroke:#6b7280,color:#111827",
    "classDef api fill:#fef3c7,stroke:#b45309,color:#111827",
)


@dataclass(frozen=True)
class ApiEndpoint:
    """The Kubernetes API endpoint. ``by`` is "VIP", "load balancer", "name" or "control plane"."""

    url: str
    by: str
    addresses: tuple[str, ...]


@dataclass(frozen=True)
class ZoneBox:
    """A zone and its nodes, in stack file order. Nodes without a zone share a box with an empty name."""

    name: str
    networks: tuple[str, ...]
    nodes: tuple[Node, ...]
    losses: tuple[tuple[str, Loss], ...]
    """The effect of losing the zone on each quorum (etcd, storage), with the name of that quorum's voters."""


@dataclass(frozen=True)
class Diagram:
    topology: Topology
    api: ApiEndpoint
    zones: tuple[ZoneBox, ...]

    @property
    def title(self) -> str:
        versions = self.topology.versions
        platform = self.topology.platform.kind
        return f"{self.topology.name}: Talos {versions.talos}, Kubernetes {versions.kubernetes}, {platform}"

    def mermaid(self) -> str:
        """Return a Mermaid flowchart, which Git hosts render."""
        roles = self.topology.known_roles
        boxes = [_boxes(zone, number, roles) for number, zone in enumerate(self.zones)]
        control_planes = [
            box.split("[", 1)[0] for zone_boxes in boxes for box in zone_boxes if box.endswith(":::controlplane")
        ]
        lines = ["flowchart LR", *_endpoint_lines(self.api, control_planes)]
        for number, (zone, zone_boxes) in enumerate(zip(self.zones, boxes, strict=True)):
            # Mermaid hides all but the first line of a subgraph's title behind its boxes.
            label = _label(", ".join([zone.name or self.topology.name, *zone.networks]))
            lines += [f"    subgraph zone{number}[{label}]", *(f"        {box}" for box in zone_boxes)]
            if remaining := [f"{loss.left} of {loss.total} {voters} remain" for voters, loss in zone.losses]:
                lines.append(f"        loss{number}>{_label('without this zone:', *remaining)}]")
            lines.append("    end")
        return "\n".join([*lines, *(f"    {style}" for style in _STYLES)]) + "\n"

    def text(self) -> str:
        api = f"API {self.api.url}, {_describe_endpoint(self.api)}"
        head = ("zone", "node", "role", "address", "image")
        rows = [
            (zone.name or "-", node.name, node.role, str(node.address), node.image)
            for zone in self.zones
            for node in zone.nodes
        ]
        losses = [f"{zone.name} {loss.words(voters)}" for zone in self.zones for voters, loss in zone.losses]
        return "\n".join([self.title, api, "", *_table([head, *rows]), *([""] if losses else []), *losses]) + "\n"

    def to_json(self) -> dict[str, Any]:
        versions = self.topology.versions
        return {
            "name": self.topology.name,
            "platform": self.topology.platform.kind,
            "versions": {"talos": str(versions.talos), "kubernetes": str(versions.kubernetes)},
            "endpoint": asdict(self.api),
            "zones": [_zone_json(zone) for zone in self.zones],
        }


def build_diagram(topology: Topology) -> Diagram:
    quorums = (("control planes", topology.losses), ("storage zones", topology.storage_losses))
    zones = [
        ZoneBox(
            name,
            tuple(map(str, zone.networks)),
            topology.nodes_in(name),
            tuple((voters, loss) for voters, losses in quorums for loss in losses if loss.zone == name),
        )
        for name, zone in topology.zones.items()
    ]
    unzoned = tuple(node for node in topology.nodes if node.zone not in topology.zones)
    if unzoned:
        zones.append(ZoneBox("", tuple(map(str, topology.network.nodes)), unzoned, ()))
    return Diagram(topology, _api_endpoint(topology), tuple(zones))


def _api_endpoint(topology: Topology) -> ApiEndpoint:
    endpoint, vip = topology.endpoint, topology.network.vip
    balancers = tuple(map(str, topology.api_server.load_balancers))
    control_planes = tuple(str(node.address) for node in topology.controlplanes)
    if balancers:
        return ApiEndpoint(endpoint.url, "load balancer", balancers)
    if vip is not None and endpoint.address in (vip, None):
        return ApiEndpoint(endpoint.url, "VIP", tuple(map(str, topology.network.vips)))
    if endpoint.host in control_planes:
        return ApiEndpoint(endpoint.url, "control plane", (endpoint.host,))
    return ApiEndpoint(endpoint.url, "name" if endpoint.address is None else "load balancer", ())


def _describe_endpoint(api: ApiEndpoint) -> str:
    addresses = ", ".join(api.addresses)
    return {
        "VIP": f"the VIP {addresses}, which one control plane holds",
        "load balancer": f"a load balancer{f' at {addresses}' if addresses else ''} in front of the control planes",
        "name": "a DNS name that resolves to the control planes",
        "control plane": "the control plane itself",
    }[api.by]


def _endpoint_lines(api: ApiEndpoint, control_planes: Sequence[str]) -> Iterator[str]:
    """Yield the Mermaid lines for the API endpoint and its arrows to the control planes."""
    yield f"    api([{_label(api.url)}]):::api"
    origin = "api"
    if api.by in ("VIP", "load balancer"):
        yield f"    entry{{{{{_label(api.by, *api.addresses)}}}}}:::api"
        yield "    api --> entry"
        origin = "entry"
    arrow = "-.->" if api.by == "VIP" else "-->"
    yield from (f"    {origin} {arrow} {control_plane}" for control_plane in control_planes)


def _boxes(zone: ZoneBox, number: int, roles: Iterable[Role]) -> list[str]:
    boxes = []
    for role in roles:
        nodes = [node for node in zone.nodes if node.role == role.name]
        style = role.machine_type
        if len(nodes) > MAX_BOXES:
            label = _label(f"{len(nodes)} {role.many}", f"{nodes[0].name} to {nodes[-1].name}")
            boxes.append(f"{role.name}{number}[{label}]:::{style}")
        else:
            boxes += [
                f"{role.name}{number}x{index}[{_label(node.name, str(node.address), *_image(node))}]:::{style}"
                for index, node in enumerate(nodes)
            ]
    return boxes


def _image(node: Node) -> list[str]:
    return [f"image {node.image}"] if node.image != "default" else []


def _label(*lines: str) -> str:
    """Join lines into a quoted Mermaid label, with special characters escaped."""
    text = "<br/>".join(line.replace("#", "#35;").replace('"', "#quot;").replace("<", "#lt;") for line in lines if line)
    return f'"{text}"'


def _zone_json(zone: ZoneBox) -> dict[str, Any]:
    nodes = [
        {"name": node.name, "role": node.role, "address": str(node.address), "image": node.image} for node in zone.nodes
    ]
    losses = {voters: asdict(loss) | {"left": loss.left, "majority": loss.majority} for voters, loss in zone.losses}
    return {"name": zone.name or None, "networks": zone.networks, "losses": losses, "nodes": nodes}


def _table(rows: Sequence[Sequence[str]]) -> Iterator[str]:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    for row in rows:
        yield "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
