"""What the operator and a run both need to let models take turns."""
