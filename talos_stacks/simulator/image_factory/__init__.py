"""The fake Image Factory and container registry, and the images that they serve."""
