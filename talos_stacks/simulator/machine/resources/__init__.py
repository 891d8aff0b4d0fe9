"""The COSI resources that ``talosctl get`` reads, computed on demand from the state of a boot session."""
