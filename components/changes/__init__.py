"""Compare the stack file with the deployed state, and report errors, warnings and notes."""
