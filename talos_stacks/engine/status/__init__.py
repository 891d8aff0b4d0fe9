"""Observe a running cluster, and evaluate that against its files and its state."""
