"""Fuzz tests with random topologies and patches. CI runs a few fixed examples; `make fuzz` runs many new ones."""
