"""A careless operator: every command that changes something, crossed with ordinary mistakes."""
