"""Find and describe the data that an update erases."""
