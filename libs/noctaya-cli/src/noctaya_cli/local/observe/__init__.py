"""Reads what is true of a service: at the gateway, on the disk and in its engines' output."""
