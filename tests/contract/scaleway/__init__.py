"""The Scaleway client and the simulator's API, checked against recordings of the real API."""
