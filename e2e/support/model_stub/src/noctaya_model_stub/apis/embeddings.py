"""The bodies of OpenAI's and Ollama's embeddings."""

import hashlib

from .answer import Answer, Object

DIMENSIONS = 8


class Embeddings(Answer):
    """A vector for each input, which depends on the input and on the weights. It is never streamed."""

    has_output = False

    @property
    def streamed(self) -> bool:
        return False

    def whole(self) -> Object:
        vectors = enumerate(self.vectors())
        data = [{"object": "embedding", "index": index, "embedding": vector} for index, vector in vectors]
        usage = {"prompt_tokens": self.prompt_tokens, "total_tokens": self.prompt_tokens}
        return {"object": "list", "model": self.model, "data": data, "usage": usage}

    def vectors(self) -> list[list[float]]:
        given = self.request.get("input", [])
        texts = [f"{self.weights} {each}" for each in (given if isinstance(given, list) else [given])]
        return [
            [byte / 256 for byte in hashlib.sha256(text.encode()).digest()[:DIMENSIONS]] for text in texts
        ]


class OllamaEmbeddings(Embeddings):
    def whole(self) -> Object:
        return {"model": self.model, "embeddings": self.vectors(), "prompt_eval_count": self.prompt_tokens}
