"""Tests of the platform checks of `talos-stacks doctor`."""
