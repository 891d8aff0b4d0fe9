"""`talos-stacks discover`."""
