"""What the facts about a service mean. Pure."""
