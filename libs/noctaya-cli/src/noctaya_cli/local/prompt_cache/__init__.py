"""The prompt cache of llama-server on disk. The gateway saves and restores; a run does the rest."""
