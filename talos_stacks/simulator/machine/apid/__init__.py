"""The front end of the Talos API, like Talos's apid: the port, its certificates, role rules and proxying."""
