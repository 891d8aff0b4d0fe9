"""Find, run and recover the Pulumi CLI. This package does not depend on the simulator."""
