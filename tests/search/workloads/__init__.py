"""A search for counterexamples to the promises of the workload check."""
