"""Cilium's settings: how to read them, where a stack has them, and what they need of the nodes."""
