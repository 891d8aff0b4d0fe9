"""Node removal."""
