"""Changes a service's engines, and the files that its gateway and its supervisor read."""
