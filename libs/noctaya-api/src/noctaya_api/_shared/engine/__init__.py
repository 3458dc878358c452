"""What the planner, the operator and the families know about an engine and its command line."""
