"""The commands. Each is a module or package of the same name, with an ``add`` function that registers its parser."""
