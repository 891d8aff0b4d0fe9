"""Simulated Talos machines that serve the real Talos API.

Each layer imports only from those below it:

- ``machine``: power and the reboot loop. It connects each boot session to the boot sequence and the RPC handlers.
- ``api``, ``boot``: the RPC handlers and the boot sequence, which operate on a boot session.
- ``boot_session``: everything in a machine's memory during one boot.
- ``apid``, ``mini_apiserver``, ``controllers``, ``resources``, ``kubernetes``, ``services``: the parts of a boot
  session. They use it through the ``BootContext`` protocol in ``context``.
- ``machine_state``, ``environment``: what survives a reboot, and what all machines share.
- ``views``: protocols through which services use each other and observe other machines.
"""
