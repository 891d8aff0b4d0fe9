"""What a preview does not know yet."""

UNKNOWN = object()
"""Stands for the value of a property that a preview does not know yet."""
