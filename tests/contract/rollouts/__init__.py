"""Rollouts as the real kube-controller-manager reports them. ``record.py`` writes ``recorded.json``."""

from pathlib import Path

RECORDING = Path(__file__).with_name("recorded.json")
