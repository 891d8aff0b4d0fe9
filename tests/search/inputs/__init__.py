"""Random topologies, patches and stack files, which Hypothesis draws."""
