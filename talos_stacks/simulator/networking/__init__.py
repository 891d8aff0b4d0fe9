"""A lab's network: its namespace or loopback addresses, the simulated Internet and load balancers."""
