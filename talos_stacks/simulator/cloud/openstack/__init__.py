"""Fake OpenStack APIs for the requests that the program sends without the provider, mostly about kubeadm servers.

They can show limits, show and stop servers, detach and delete ports, and remove load balancer members. Other requests
are forbidden. They share one inventory with the fake provider in ``fake_providers/openstack``.
``tests/contract/openstack`` compares their responses with recordings of the real services.
"""
