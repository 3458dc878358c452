"""What a process needs to know about its limits, its clients and its secrets."""
