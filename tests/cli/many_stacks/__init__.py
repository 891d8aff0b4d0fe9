"""The commands with --all, and the order of the stacks."""
