"""Render Jinja patch templates in a sandbox that limits their syntax, data access and cost."""
