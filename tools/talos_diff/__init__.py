"""Report what a Talos release changes for this project, from Talos's Git repository: ``make talos-diff``.

Each reader turns one tag into facts, and ``report`` prints the facts that differ between two tags. The readers find
what we depend on by searching our source for Talos's names. Only ``copied`` has a table.
"""
