"""What has happened in a run: its events, and the timeline of each activation."""
