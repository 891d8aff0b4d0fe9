"""Contract tests: the Talos client and the simulator agree with recordings of real Talos."""
