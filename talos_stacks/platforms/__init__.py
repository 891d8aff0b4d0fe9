"""What the commands, the program and the lifecycle provider know about each platform, apart from its resources."""
