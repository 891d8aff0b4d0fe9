"""Reach a deployed stack: its Pulumi backend, its state and its running nodes."""
