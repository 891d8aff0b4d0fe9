"""Raise a cluster's contract: convert v1alpha1 fields to documents, and prove that each config keeps its meaning."""
