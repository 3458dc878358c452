"""A model's files: their listing from a disk or a hub, and the cache of downloads."""
