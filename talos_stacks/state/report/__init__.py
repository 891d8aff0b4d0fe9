"""The one way in which the program and its provider answer a command. No command reads the text of their messages."""

from talos_stacks.state.report.file import ReportError as ReportError
from talos_stacks.state.report.file import ReportFile as ReportFile
from talos_stacks.state.report.file import is_report_requested as is_report_requested
from talos_stacks.state.report.file import report_file as report_file
from talos_stacks.state.report.file import send as send
from talos_stacks.state.report.file import start_report as start_report
from talos_stacks.state.report.model import ProgramReport as ProgramReport
