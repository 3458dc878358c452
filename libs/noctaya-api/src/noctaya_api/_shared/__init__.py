"""What the services and the command share, by subject. Nothing here is offered to users."""
