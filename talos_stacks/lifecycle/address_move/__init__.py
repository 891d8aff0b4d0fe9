"""Give a running node another address, and keep its data."""
