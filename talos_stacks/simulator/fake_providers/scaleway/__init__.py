"""A fake ``scaleway`` provider, with the parts of Scaleway that a Talos cluster and its foundation need.

It has private networks, gateways, reserved addresses, images imported from object storage, Instances, volumes and load
balancers. An Instance that boots a Talos image becomes a simulated machine when it gets a private NIC.
"""
