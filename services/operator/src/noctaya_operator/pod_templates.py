"""The Pod templates that apply to one service or LLMGateway."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from noctaya_api.pod_template.engine import Allow, Layer
from noctaya_api.pod_template.refusals import template_problems
from noctaya_api.structural import format_path


@dataclass(frozen=True, kw_only=True)
class PodTemplates:
    """Templates by the kind of Pod, in merge order. All fields but `engine` come from the chart."""

    allow: Allow = Allow.RUNTIMES
    gateway: tuple[Layer, ...] = ()
    scaler: tuple[Layer, ...] = ()
    prewarm: tuple[Layer, ...] = ()
    engine: tuple[Layer, ...] = ()


def parse_chart_template(text: str, container: str) -> tuple[Layer, ...]:
    """The template that a flag holds as JSON for the Pods of `container`. Raises ValueError."""
    try:
        template: Any = json.loads(text or "{}")
    except (ValueError, RecursionError) as error:
        raise ValueError(f"not JSON: {error}") from error
    source = f"podTemplates.{container}"
    if problems := template_problems(template, container=container):
        raise ValueError(
            "; ".join(f"{format_path((source, *path))}: {message}" for path, message in problems)
        )
    return (Layer(source, template),) if template else ()
