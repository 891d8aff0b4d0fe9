"""The outputs that ``Cluster`` derives from its resources."""
