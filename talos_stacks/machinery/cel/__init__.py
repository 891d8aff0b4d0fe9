"""A parser and type checker for the CEL expressions in Talos configs, such as disk selectors."""
