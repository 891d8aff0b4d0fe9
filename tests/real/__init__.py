"""The life cycle of a cluster on real Talos machines: ``make test-real``. See docs/real-machines.md."""
