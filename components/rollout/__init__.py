"""Node order and health gates."""
