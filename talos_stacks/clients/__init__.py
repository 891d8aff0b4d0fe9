"""API clients for Talos, Kubernetes, Scaleway and OpenStack."""
