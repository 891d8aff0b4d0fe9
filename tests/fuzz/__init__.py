"""Random topologies and patches. CI runs few, the same every time; `make fuzz` runs many new ones."""
