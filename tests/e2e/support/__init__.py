"""Support code for the end-to-end tests. Start with ``rehearsal.Rehearsal``."""
