"""Block deleting a Scaleway foundation, or its gateway, while a cluster uses its private network.

1. Every cluster tags the IP addresses that it reserves in the network with its stack name (``spec``).
2. The Guard resource depends on the whole foundation, so Pulumi deletes it first.
3. The guard lists the tagged addresses, and fails if there are any (``check``).

An update reaches the guard only after it has replaced a gateway, so the program runs the same check beforehand.
"""
