"""Tests of the hardware check and the table of effects."""
