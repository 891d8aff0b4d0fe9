"""Ask a program for its report, or let a fake Pulumi give one."""

import os
from pathlib import Path
from unittest.mock import patch

from talos_stacks.core.internal_variables import INPUTS_REPORT
from talos_stacks.state.report import ProgramReport, ReportFile, send


def request_report(folder, monkeypatch):
    """Make the programs that run in this process report, as they do for a command. Call it again to start over."""
    (folder / "report").write_text("")
    monkeypatch.setenv(INPUTS_REPORT, str(folder / "report"))


def reported():
    """Return what the programs have reported since ``request_report``. A later outage replaces an earlier one."""
    return ReportFile(Path(os.environ[INPUTS_REPORT])).read()


def fake_report(folder, **results):
    """Set the report of the fake Pulumi in a folder, and return the line with which its script sends the report."""
    (folder / "report").write_text("")
    with patch.dict(os.environ, {INPUTS_REPORT: str(folder / "report")}):
        send(ProgramReport(**results))
    return f'[ -z "${INPUTS_REPORT}" ] || cat {folder / "report"} >> "${INPUTS_REPORT}"'
