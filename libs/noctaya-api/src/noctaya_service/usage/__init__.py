"""Accelerator time, requests and tokens: how they are counted, reported and stored."""
