"""The formats of requests and answers: OpenAI's, Anthropic's and Ollama's."""
