"""The ``talos-stacks`` command: create, validate, inspect, operate and migrate clusters.

``command_table`` lists the ``commands``, and ``main`` imports only the one that runs. They share ``options`` (common
flags), ``project`` (its files), ``deployed`` (the Pulumi state and the nodes), ``configs`` (renderings) and ``output``.
"""
