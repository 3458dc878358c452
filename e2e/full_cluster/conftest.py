"""What every scenario has is in the plugin."""

from __future__ import annotations

pytest_plugins = ("noctaya_scenarios.plugin",)
