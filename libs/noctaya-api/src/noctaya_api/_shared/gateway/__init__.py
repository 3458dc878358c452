"""What the operator and the command tell a gateway: its aliases and its ports."""
