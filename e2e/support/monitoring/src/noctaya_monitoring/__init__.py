"""A real Prometheus that watches a fleet."""
