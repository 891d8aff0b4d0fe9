"""Save what an update will do in a plan file, and apply exactly that plan."""
