"""The models that `noctaya run` is given by URI, by path or in a models file, on their way to the planner."""
