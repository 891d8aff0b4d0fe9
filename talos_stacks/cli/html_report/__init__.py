"""Render a self-contained HTML report of a cluster, for `status --output html` and for rehearsals."""

from talos_stacks.cli.html_report.changes import Group, grouped
from talos_stacks.cli.html_report.page import Page, html
from talos_stacks.cli.html_report.timeline import Lane, Mark, Span

__all__ = ["Group", "Lane", "Mark", "Page", "Span", "grouped", "html"]
