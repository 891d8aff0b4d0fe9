"""Read and migrate the previous Pulumi state."""
