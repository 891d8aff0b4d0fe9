"""The ``talos-stacks`` command: create, validate, inspect, operate and migrate clusters.

``main`` lists the commands. Each is a module or package of the same name with an ``add`` function that registers its
parser, and is imported only when it is needed. The other modules are shared: ``options`` (common flags), ``stackfile``
and ``state`` (inputs), ``backend`` and ``pulumi`` (the Pulumi CLI), and ``terminal`` (output).
"""
