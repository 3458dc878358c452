"""How much a model is wanted, and whether the scaler knows it."""
