"""The adapters of a run: how they come into its cache, and when they leave it."""
