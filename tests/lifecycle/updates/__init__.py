"""What is deployed, and what a stack expects of its machines."""
