"""Client keys: their file, their names and their header."""
