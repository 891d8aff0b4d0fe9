"""The outcomes of a boot session."""

REBOOT = "reboot"
"""A reboot with kexec, where that is possible."""
POWER_CYCLE = "powercycle"
"""A reboot through the firmware."""
SHUTDOWN = "shutdown"
