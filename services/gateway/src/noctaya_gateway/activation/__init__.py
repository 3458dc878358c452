"""The start and the stop of a model, and the notices that delay or end a start."""
