"""Kubernetes upgrade."""
