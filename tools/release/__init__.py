"""What is made of the program for those who have no checkout: docs/releasing.md."""
