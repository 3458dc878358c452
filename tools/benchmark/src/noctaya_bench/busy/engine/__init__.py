"""The simulated engine of the measures of busy models."""
