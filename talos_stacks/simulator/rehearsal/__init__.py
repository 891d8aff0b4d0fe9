"""Rehearse a change in a lab, and report what it did to the cluster. Start reading at ``bringup``."""
