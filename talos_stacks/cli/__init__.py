"""The ``talos-stacks`` command: create, validate, inspect, operate and migrate clusters.

``usage`` lists the ``commands``, and ``main`` imports only the one that runs. A command declares its arguments with
``decorators``, and gets the shared ones as ``options``. It calls ``engine`` or ``migration`` for the work, and prints
the result with the help of ``output``.
"""
