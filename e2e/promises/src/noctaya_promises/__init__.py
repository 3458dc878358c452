"""What releases have offered to users, as lists of lines, and what the code at hand offers."""
