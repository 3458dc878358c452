"""The settings of a model, each declared once for the models file and the commands."""
