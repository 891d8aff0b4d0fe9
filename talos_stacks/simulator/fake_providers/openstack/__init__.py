"""A fake ``openstack`` provider, with the parts of OpenStack that a Talos cluster needs.

It has networks, ports, security groups, images, servers, server groups, volumes and load balancers. A server that boots
a Talos image becomes a simulated machine at its port's address.
"""
