"""What the gateway learns from an engine: its models, its room, and the reasoning that it wants back."""
