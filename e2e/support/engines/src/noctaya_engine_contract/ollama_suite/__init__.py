"""One suite of calls by Ollama's clients, whose answers are compared between Ollama and Noctaya."""
