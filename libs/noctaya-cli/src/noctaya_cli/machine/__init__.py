"""The engines and the hardware that this machine has."""
