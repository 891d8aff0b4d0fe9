"""Operations on one node, and the building blocks that upgrades and removals share.

Whatever reboots, powers off, wipes or removes a node does so through ``outage``.
"""
