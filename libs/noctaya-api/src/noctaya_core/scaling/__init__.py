"""What keeps a service awake or stops it, apart from its requests."""
