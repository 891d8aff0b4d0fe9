"""The checks of `talos-stacks doctor`. Each takes a ``CheckTarget``, yields findings, and changes nothing."""
