"""The order and the health gates of a rollout, without Pulumi, so that commands can use them too.

``scheduler`` hands out the rollout slots, ``health`` has the queries behind its gates, and ``unhealthy_first`` the rule
for unhealthy nodes.
"""
