"""Talk to the user: terminal output, confirmations, tables, diagrams and HTML reports."""
