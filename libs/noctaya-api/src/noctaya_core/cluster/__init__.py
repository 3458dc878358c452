"""A cluster's devices, the ways to share them, and the operator's rights."""
