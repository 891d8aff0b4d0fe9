"""Make a stack usable again after an interrupted update: its lock, its state, and the orphans on each platform."""
