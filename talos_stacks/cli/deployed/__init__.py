"""What the commands for deployed stacks share: an update's progress, several stacks at once, BMCs and the audit log."""
