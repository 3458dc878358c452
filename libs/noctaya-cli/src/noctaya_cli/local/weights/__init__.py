"""The weights of a run's models: downloaded, and read ahead of a start."""
