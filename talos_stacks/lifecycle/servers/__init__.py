"""Boot bare-metal servers through their BMCs. Only ``run`` needs the optional dependency sushy."""
