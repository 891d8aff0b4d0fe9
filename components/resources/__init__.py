"""Resource classes of the talos-lifecycle provider."""
