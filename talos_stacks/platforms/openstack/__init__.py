"""OpenStack: its checks, its port forwards, and the servers that are not in the state."""
