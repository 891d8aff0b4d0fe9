"""Day-2 operations that the Talos provider lacks. ``engine.plugin`` exposes them as Pulumi resources.

Each operation has a package whose docstring lists its steps. Operations derive their next step from the observed state
of the cluster, so an interrupted update resumes where it stopped. ``node`` has the building blocks that they share.
"""
