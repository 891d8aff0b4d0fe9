"""The life cycle of a cluster on real Talos machines: ``make test-real``. See docs/how-to/test-on-real-machines.md."""
