"""Check that each Instance of an import is the one that its node runs on (ADR 76)."""

from ..machine_reports import MachineReports
from .provider import instance_of


async def identify(_: object, reports: MachineReports) -> None:
    """Raise ``pulumi.RunError`` for a wrong Instance. Its metadata has its ID, which Scaleway's CSI driver uses too."""
    adopted = {node.name: instance_of(node).adopt for node in reports.importing}
    await reports.require_servers({name: adopt.id for name, adopt in adopted.items() if adopt})
