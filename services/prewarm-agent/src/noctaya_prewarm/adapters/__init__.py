"""`adapters`: brings, checks and removes the LoRA adapters of one service."""
