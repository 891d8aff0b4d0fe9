"""Plan and prove the raise of a stack's contract. ``machineconfig.contracts`` converts the configs and the files."""
