"""The platform APIs that the program and the commands call without a provider."""
