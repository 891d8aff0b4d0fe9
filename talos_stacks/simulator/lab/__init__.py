"""Start and stop a lab (``lifecycle``), and run its simulator process (``simulation``, ``server``)."""
