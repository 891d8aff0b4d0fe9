"""The same as a page, for people who have no terminal at hand."""

from datetime import UTC, datetime

from talos_stacks.cli.diagram import picture
from talos_stacks.cli.html_report import Page, html
from talos_stacks.cli.status.evaluate import Status
from talos_stacks.cli.table import told
from talos_stacks.topology import Topology

_COLUMNS = {
    "version": "Talos",
    "stage": "stage",
    "etcd": "etcd",
    "kubelet": "Kubernetes",
    "configuration": "configuration",
}


def page_of(status: Status, topology: Topology) -> str:
    """Return the page of one look at a cluster."""
    return html(
        Page(
            about=f"What its machines said on {datetime.now(UTC):%Y-%m-%d at %H:%M} UTC",
            is_well=not status.findings,
            verdict=_verdict(status),
            cluster=picture(topology).value(),
            states={row["name"]: row["stage"] or "unknown" for row in status.nodes},
            findings=(*status.findings, *status.notes, *(f"`up` would still: {line}" for line in status.todo)),
            rows=[
                {"machine": row["name"], **{title: told(row[name]) for name, title in _COLUMNS.items()}}
                for row in status.nodes
            ],
        )
    )


def _verdict(status: Status) -> str:
    if not status.findings:
        return "all is well"
    return "1 finding" if len(status.findings) == 1 else f"{len(status.findings)} findings"
