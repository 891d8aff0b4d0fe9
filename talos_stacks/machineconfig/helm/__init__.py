"""Render Helm charts to the files that previews and nodes use."""
