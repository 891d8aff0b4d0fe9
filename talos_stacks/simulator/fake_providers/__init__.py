"""Fake Pulumi provider plugins, which replace the real ones in a lab.

They are stricter than the real plugins, and reject any property that the installed SDK does not declare. A feature
that is not simulated fails with an error that says so; it never gets an invented response.
"""
