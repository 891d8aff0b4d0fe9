"""Break the guards with Cosmic Ray, to see whether a test of every CI run notices."""
