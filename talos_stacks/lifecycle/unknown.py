"""The marker for unknown values, in a module that does not import the Pulumi SDK."""

UNKNOWN = object()
"""The value of a property that is not known yet during a preview."""
