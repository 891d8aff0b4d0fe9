"""Scaleway: its checks, its Public Gateway, and the resources that an update has left behind."""
