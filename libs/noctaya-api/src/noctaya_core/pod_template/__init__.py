"""Pod templates: their merge over the operator's Pods, and what they may not change."""
