"""The RPC handlers of the Talos API. ``handlers`` has the table of all methods, and ``dispatch`` routes each call."""
