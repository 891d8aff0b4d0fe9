"""Check that each server of an import is the one that its node runs on (ADR 76)."""

from ..machine_reports import MachineReports
from .provider import server_of


async def identify(_: object, reports: MachineReports) -> None:
    """Raise ``pulumi.RunError`` for a wrong server. Nova puts its ID into meta_data.json (api/metadata/base.py)."""
    await reports.require_servers({node.name: server_of(node).adopt or "" for node in reports.importing})
