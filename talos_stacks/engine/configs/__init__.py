"""Render, store and compare machine configs for the commands."""
