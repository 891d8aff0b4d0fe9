"""Benchmarks that run in the lab. Each compares with a lower bound or with another tool."""
