"""Read and write YAML with the same results as the Go YAML libraries that Talos uses."""
