"""Render a self-contained HTML report of a cluster, for `status --output html` and for rehearsals."""

from talos_stacks.cli.output.html_report.page import (
    Figure,
    Group,
    Lane,
    Mark,
    Page,
    Span,
    format_duration,
    format_seconds,
    grouped,
    html,
)

__all__ = ["Figure", "Group", "Lane", "Mark", "Page", "Span", "format_duration", "format_seconds", "grouped", "html"]
