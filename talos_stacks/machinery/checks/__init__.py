"""The validation that Talos runs before it accepts a machine config, with one module per area of the config."""
