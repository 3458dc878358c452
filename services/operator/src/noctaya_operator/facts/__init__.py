"""What `observe` has read about a service, and the functions that make sense of single reads. Pure."""
