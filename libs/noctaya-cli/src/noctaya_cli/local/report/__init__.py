"""What people and other commands are told about a run."""
