"""How manifests are found and read, and hints for their mistakes."""
