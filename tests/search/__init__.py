"""The searches, which draw or enumerate their cases. seeds.py says how to run, scale and repeat one."""
