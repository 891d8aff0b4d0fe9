"""The tests that do not fit into every CI run, cut into shards that take turns."""
