"""End-to-end tests: whole stacks, deployed by the real Pulumi CLI onto simulated machines."""
