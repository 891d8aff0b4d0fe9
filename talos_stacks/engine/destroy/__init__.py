"""What happens before a cluster is destroyed, by our command or by plain Pulumi."""
