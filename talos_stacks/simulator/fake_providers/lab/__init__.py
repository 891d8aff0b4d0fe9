"""The ``lab`` provider, which stands for any provider with which a program creates its own machines."""
