"""Talos upgrade."""
