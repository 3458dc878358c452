"""Untrusted text, made safe for logs and terminals."""
