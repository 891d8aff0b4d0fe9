"""Open and close a gateway's port forwards to the nodes. Start with ``port_access``."""
