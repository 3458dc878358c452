"""Decides which revision of a service runs under `spec.updatePolicy`. See docs/decisions/0078."""
