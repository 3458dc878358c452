"""The short stories: each edit and each fault alone, asleep and awake, and their pairs."""
