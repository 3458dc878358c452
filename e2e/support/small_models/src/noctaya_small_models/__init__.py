"""Small models for tests and the demo: fetched, converted to GGUF, or made with random weights."""
