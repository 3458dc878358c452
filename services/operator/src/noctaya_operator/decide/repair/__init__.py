"""Makes again what a failed start lacks: weights, compiled kernels, or the choice of a node."""
