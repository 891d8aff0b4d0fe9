"""A stand-in for the ``openstack`` provider, and the cloud behind it as far as a Talos cluster needs one.

Networks, ports, security groups, images, servers, server groups, volumes, load balancers. A server that boots a Talos
image becomes a simulated machine at the address of its port.
"""
