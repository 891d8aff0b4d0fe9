"""The ``talos-stacks`` command: create, validate, inspect, operate and migrate clusters.

``main`` lists the ``commands``, and imports each only when it is needed. They share ``options`` (common flags),
``project`` (its files), ``deployed`` (the Pulumi state and the nodes), ``configs`` (renderings) and ``output``.
"""
