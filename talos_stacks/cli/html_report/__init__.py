"""One page about a cluster, for people who were not there: a single file that needs nothing from anywhere."""

from talos_stacks.cli.html_report.changes import Group, grouped
from talos_stacks.cli.html_report.page import Page, html
from talos_stacks.cli.html_report.timeline import Lane, Mark, Span

__all__ = ["Group", "Lane", "Mark", "Page", "Span", "grouped", "html"]
