"""A stand-in for the ``scaleway`` provider, and the cloud behind it as far as a Talos cluster needs one.

A private network with its gateway, reserved addresses, images imported from object storage, Instances, volumes, a load
balancer. An Instance that boots a Talos image becomes a simulated machine when it gets a network card.
"""
