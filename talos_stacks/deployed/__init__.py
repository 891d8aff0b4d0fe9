"""What is deployed, according to the Pulumi state. The program and the commands read the same record."""
