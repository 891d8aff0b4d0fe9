equivalent:
  components/update/gateway_ports.py:
    'open_gateway_ports never not plan.topology.platform.gateway_addresses': It only saves imports, because `gateway_type` returns None without a gateway.
  talos_stacks/engine/ports/port_access.py:
    'run_with_open_ports constant 0': The first value is read only as `code or 1`.
  talos_stacks/engine/ports/port_forwards.py:
    '_warn_without_lease never self._leases.is_held': It only saves requests, because the lease is checked again before the warning.
  talos_stacks/engine/ports/port_keeper.py:
    'main dropped closefd=False': The process exits when main returns, which closes its standard input anyway.
