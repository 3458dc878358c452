"""How much memory a model takes, and on which devices it fits. Pure."""
