"""What is known about a service at one moment, as frozen values. Pure."""
