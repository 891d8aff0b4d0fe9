"""Render a cluster's status as an HTML page."""

from datetime import UTC, datetime

from talos_stacks.cli.commands.status.evaluate import Status
from talos_stacks.cli.output.diagram import build_diagram
from talos_stacks.cli.output.html_report import Page, html
from talos_stacks.cli.output.table import format_cell
from talos_stacks.findings import plural
from talos_stacks.topology import Topology

_COLUMNS = {
    "version": "Talos",
    "stage": "stage",
    "etcd": "etcd",
    "kubelet": "Kubernetes",
    "configState": "configuration",
}


def render_status_page(status: Status, topology: Topology) -> str:
    """Return the HTML page for a status."""
    return html(
        Page(
            about=f"Status reported by the nodes on {datetime.now(UTC):%Y-%m-%d at %H:%M} UTC",
            is_well=not status.findings,
            verdict=plural(len(status.findings), "finding") if status.findings else "healthy",
            cluster=build_diagram(topology).to_json(),
            states={row["name"]: row["stage"] or "unknown" for row in status.nodes},
            findings=(*status.findings, *status.notes, *(f"`up` would still: {line}" for line in status.todo)),
            rows=[
                {"node": row["name"], **{title: format_cell(row[name]) for name, title in _COLUMNS.items()}}
                for row in status.nodes
            ],
        )
    )
