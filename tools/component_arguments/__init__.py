"""Generate the tables in ``machinery/component_arguments`` from the source of Kubernetes, etcd and Flannel.

Go downloads the newest patch release of each minor version, and nothing is compiled. The source also has the hidden
and deprecated flags, which ``--help`` omits.
"""
