"""The relay between the Talos provider and the nodes. The provider never connects to a node itself."""
