"""Text from outside: YAML, the names of models, and lines made safe for logs and terminals."""
