"""Mini apiserver."""
