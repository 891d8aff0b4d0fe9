"""Fake OpenStack APIs for the servers of a kubeadm cluster, which no Pulumi provider manages.

They can show and stop servers, detach and delete ports, and remove load balancer members. Other requests are
forbidden. They share one inventory with the fake provider in ``fake_providers/openstack``.
``tests/contract/openstack`` compares their responses with recordings of the real services.
"""
