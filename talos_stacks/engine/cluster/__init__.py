"""Reach the running nodes of a deployed stack from a command. Start with ``context``."""
