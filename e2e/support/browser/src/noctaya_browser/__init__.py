"""Headless Chromium in front of `noctaya ui`, for its tests and its screenshot."""
