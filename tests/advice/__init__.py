"""The advice in messages and guides."""
