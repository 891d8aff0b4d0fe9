"""Tests for importing an existing Talos cluster."""
