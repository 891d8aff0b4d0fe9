"""Trace each value in a machine config back to the patch file and line that set it."""
