"""Bare metal: how a BMC boots a server, and which machine it manages."""
