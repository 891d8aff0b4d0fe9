"""The order and the health gates of a rollout, without Pulumi, so that commands and the provider can use them too.

``order`` groups the nodes by zone and role. ``scheduler`` hands out the slots in that order, unhealthy nodes
first. ``health`` has the queries behind its gates, and ``soak`` watches the first node of each role.
``reboot`` takes nodes through all of these without changing them.
"""
