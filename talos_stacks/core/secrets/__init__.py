"""The formats of secrets, and the masking of those that a process knows. Each reader has its own policy."""
