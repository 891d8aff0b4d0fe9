"""API clients for Talos, Kubernetes, the Image Factory and the platforms."""
