"""Reads Kubernetes objects into typed values, for all stages of a pass. Pure."""
