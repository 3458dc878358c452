"""What the measures of busy models share: their traffic, its clients, and the routers that compete."""
