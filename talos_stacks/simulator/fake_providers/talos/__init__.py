"""A fake of the ``talos`` provider 0.8.1.

It computes secrets and configs with ``talos_stacks.machinery``, and calls the Talos API in the same order and with the
same retries as the real provider.
"""
