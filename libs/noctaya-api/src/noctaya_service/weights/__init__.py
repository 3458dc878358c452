"""A model's files: their names, headers and listing, and the hubs that have them."""
