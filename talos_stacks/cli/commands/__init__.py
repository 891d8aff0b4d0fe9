"""The commands. Each is a module or package of the same name, which defines a click command or group."""
