"""The life cycle of a cluster on real Talos machines. See tests/real/README.md."""
