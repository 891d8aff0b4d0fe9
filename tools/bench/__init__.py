"""Benchmarks that run in the lab. Each compares with a floor: a lower bound for any Pulumi program of that size."""
