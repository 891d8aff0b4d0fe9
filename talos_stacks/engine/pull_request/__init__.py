"""Take a pull request's stack files and patches into a checkout, unless they need review first."""
