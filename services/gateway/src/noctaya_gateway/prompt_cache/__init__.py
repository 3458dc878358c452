"""Keeps the long conversations of llama-server on disk, so that they survive the engine's stop."""
