"""Builds the documentation as a site, and writes its page of options."""
