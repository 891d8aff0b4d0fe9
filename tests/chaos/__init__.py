"""Random changes, faults and kills on a simulated cluster: ``make chaos``."""
