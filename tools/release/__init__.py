"""Build the release artifacts: the wheel, the container image and the air-gapped bundle."""
