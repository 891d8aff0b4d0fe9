"""The two outcomes of a boot session."""

REBOOT = "reboot"
SHUTDOWN = "shutdown"
