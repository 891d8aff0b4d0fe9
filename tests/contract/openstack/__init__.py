"""Contract tests against recordings of real OpenStack services."""
