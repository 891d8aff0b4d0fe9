"""The APIs of an OpenStack cloud, for servers that no plugin has made: a kubeadm cluster's.

They show and stop servers, let go of ports, and take members out of a load balancer: who asks for more is refused. What
plugins make and what these let go is one cloud (`talos_stacks/simulator/fake_providers/openstack`).
"""
