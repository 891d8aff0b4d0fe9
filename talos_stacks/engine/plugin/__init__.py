"""The ``talos-lifecycle`` Pulumi provider, which exposes the operations of ``lifecycle`` as resources.

``process`` runs the plugin process, and ``server`` dispatches each request to a class in ``resources``. ``refresh``
reads the live state for ``pulumi refresh``.
"""
