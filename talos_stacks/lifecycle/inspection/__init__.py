"""Compare a machine config with a machine: whether it fits the hardware, and whether it took effect."""
