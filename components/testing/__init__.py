"""Run a program under Pulumi's mocks, for unit tests. No deployment imports this package."""
