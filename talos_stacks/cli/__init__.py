"""The ``talos-stacks`` command: create, validate, inspect, operate and migrate clusters.

``usage`` lists the ``commands``, and ``main`` imports only the one that runs. A command declares its arguments with
``decorators``, and gets the shared ones as ``options``. The commands also share ``project`` (its files), ``deployed``
(the Pulumi state and the nodes), ``configs`` (renderings) and ``output``.
"""
