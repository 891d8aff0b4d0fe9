"""The life cycle of a cluster on real Talos machines. See docs/maintainers/test-on-real-machines.md."""
