"""The fake Scaleway API."""
