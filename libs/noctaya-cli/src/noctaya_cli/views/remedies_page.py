"""Writes docs/reference/troubleshooting.md from the table of remedies."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Callable, Iterable
from pathlib import Path

from noctaya_api.conditions import (
    FallbackReason,
    KeepReason,
    ObservationReason,
    ProtectionReason,
    Reason,
    SettingsReason,
    StepReason,
    WaitCause,
)
from noctaya_core.engine.errors import CAUSES

from noctaya_cli.views.local_remedies import LOCAL_REMEDIES
from noctaya_cli.views.remedies import CommandReason, Remedy, remedy

INTRODUCTION = """\
# Troubleshooting

<!-- Generated from noctaya_cli.views.remedies; write there and run
     python -m noctaya_cli.views.remedies_page --output docs/reference/troubleshooting.md -->

Start with these read-only [commands](commands.md). Replace `SERVICE` with your service's name.

```sh
noctaya status -A           # all services, problems first
noctaya explain SERVICE     # what is wrong with one service, and the fix
noctaya doctor              # checks this machine, or a cluster's whole installation
```

These commands name a reason, such as `StartFailed`, and its fix. This page has every reason, including
those of the conditions that `kubectl describe llmservice SERVICE` shows. Search it for the word that you see.
"""

ONE_MACHINE = """\
## On one machine

`noctaya run` has these reasons, or has its own advice for them. For any other reason, see the later sections.
"""

MODELS_FILE = """\
## Mistakes in the models file

A mistake in [the models file](models-file.md) is reported with its line and field. A run goes on with what it
last read, and `noctaya validate` checks the file without a run.

```text
models.yaml:4: models.chat.contxt: unknown field; did you mean context?
```
"""

FILE_MISTAKES = (
    ("unknown field", "Use one of [the fields](models-file.md#fields). Put the engine's flags into `args`."),
    ("unknown engine", "Write `vllm`, `sglang`, `llamacpp`, `ollama`, `tei` or `tgi`."),
    ("unknown task", "Write `generate`, `embed`, `rerank` or `transcribe`."),
    ("is required", "Give the model a [`source`](models-file.md#sources)."),
    ("belongs under defaults, or under a model", "Move the setting below `defaults:` or a model's name."),
    ("is a field, not a model", "Indent the field further than the model's name."),
    ("expected a line NAME: SOURCE", "Write each model as `chat: hf://ORG/NAME`, without a dash before it."),
    ("the number has no unit", "Write `300s` or `30m`."),
    ("expected a size", "Write `memory` with a unit, such as `6Gi`."),
    ("is too like", "Rename one of the models. Names must differ in more than case and punctuation."),
    ("a name needs visible characters", "Remove `*` and commas from the name. Patterns go under `aliases`."),
    ("there is no model", "Correct the alias's target, or add that model."),
    ("a model has this name already", "Give the alias another name."),
    ("at the start of its line", "Remove the spaces before `keys:`."),
    ("expected one path, such as keys.txt", "Name a key file, or write [`keys: none`](models-file.md#keys)."),
    ("a quote is not closed", "Close the quote in `args`, or write the arguments as a list."),
    ("JSON would lose its double quotes", "Put single quotes around the JSON."),
    ("typographic", "Retype the dashes and quotes, which a web page or an editor has changed."),
    ("remove the --- above", "Join the parts of the file. It must be a single YAML document."),
    ("is not UTF-8 text", "Save the file as UTF-8."),
)
"""A part of each common message about a models file, and what to do."""

ENGINE_ERRORS = """\
## An engine's own errors

`noctaya explain SERVICE` shows the error line of the last start that failed, and
`noctaya logs SERVICE --failed` its log. Both work after the Pod is gone. Noctaya knows these causes:
"""

SECTIONS = (
    ("The model's Pods", ObservationReason),
    ("Why a Pod has no node", WaitCause),
    # As a reason of Ready, "Standby" is no problem; the advice under that name is for the reconcile error.
    ("Autoscaling and weights", [reason for reason in Reason if reason is not Reason.STANDBY]),
    ("Problems that only `noctaya` reports", CommandReason),
    ("Kept awake or asleep", KeepReason),
    ("API keys", ProtectionReason),
    ("Fallbacks", FallbackReason),
    ("Ignored settings", SettingsReason),
    ("Reconcile errors", StepReason),
)

CLIENTS = (
    (
        "401 `invalid_api_key`",
        "Send a key that `noctaya keys add` has printed. On a cluster, check the Secret in "
        "`spec.endpoint.authentication`; a new key takes up to two minutes to apply.",
    ),
    (
        "401 without that code",
        "The engine requires its own API key. Set `spec.endpoint.engineKeyRef`.",
    ),
    (
        "403 `admin_route`",
        "Use a key with `admin=true`, or [allow the path](security.md#administrative-routes). "
        "With `scaling.standby`, [only inference and reads pass](contracts.md#standby). "
        "A [limited key](security.md#limit-a-key-to-some-models) opens fewer routes.",
    ),
    (
        "403 `origin_not_allowed`",
        "`noctaya run` refuses pages of other sites. "
        "[Allow the origin](security.md#web-pages-and-noctaya-run).",
    ),
    (
        "429 `queue_full`",
        "Raise `spec.endpoint.maxQueue` or `spec.scaling.max` ([sizing](sizing.md)). "
        "Without manifests, [set `NOCTAYA_MAX_QUEUE`](engines.md#requests-at-once).",
    ),
    (
        "429 `rate_limit_exceeded`, `concurrency_limit_exceeded`",
        "Wait for `Retry-After`, or raise the [key's](security.md#api-keys) `rpm`, `tpm` or `concurrent`.",
    ),
    (
        "404 `model_not_found`",
        "Use a name from `GET /v1/models`, and check the API key. `noctaya status` shows broken aliases.",
    ),
    (
        "404 `not_found`",
        "A stored response or job is gone once its replica has stopped. If you asked for `/metrics` or "
        "`/noctaya/*`, use the gateway Pod's port `operations`, or correct `?service=`.",
    ),
    (
        "400 `context_length_exceeded`",
        "Split the text into shorter parts. If the model can take more tokens, raise its `context`.",
    ),
    (
        "400 `wrong_task`",
        "Use the path in the message, or a model whose `noctaya.task` in `GET /v1/models` fits. If the "
        "engine does answer that path, remove `spec.model.task`.",
    ),
    (
        "408 `body_timeout`",
        "The request's body arrived too slowly. Check the client's connection and any proxy.",
    ),
    ("413 `request_too_large`", "Send a smaller body."),
    (
        "503 `cold_start`",
        "With `coldStart.mode: reject`, retry. Otherwise the request's path "
        "[wakes no model](contracts.md#what-wakes-a-model); add the path to the runtime's `wakePaths`.",
    ),
    (
        "503 `activation_timeout`",
        "Find the cause or the slow phase with `noctaya explain SERVICE`. If the start is only slow, raise "
        "`spec.scaling.activationTimeout`.",
    ),
    (
        "503 `turn_timeout`",
        "The model had to yield its accelerator or stop before the answer was complete. Retry, or raise "
        "`spec.scaling.yieldTimeout`.",
    ),
    (
        "503 `activation_failed`",
        "The start failed. Run `noctaya explain SERVICE`, or look up the reason below.",
    ),
    (
        "503 `prewarming`",
        "Wait for the download. `noctaya explain SERVICE` shows its progress.",
    ),
    ("503 `lookup_unavailable`", "Retry. If the error stays, a replica hangs or fails; read its log."),
    (
        "503 `variant_unavailable`",
        "The variant's adapter has failed or is not there yet. `noctaya explain SERVICE` names the cause.",
    ),
    ("426 `use_http`", "Send a POST instead. If the engine does have this WebSocket, add `?model=`."),
    (
        "503 `buffer_full`",
        "Raise the gateway's memory limit, add gateways, or lower `spec.endpoint.maxQueue`.",
    ),
    (
        "504 `backend_stalled`",
        "The engine was [silent](contracts.md#silent-engines); read its log. If it is only slow, raise "
        "`spec.endpoint.stallTimeout`.",
    ),
    ("503 `draining`", "Retry; another gateway will answer."),
    (
        "503 `asleep`",
        "Run `noctaya wake SERVICE` or `noctaya unpin SERVICE`.",
    ),
    (
        "503 `authentication_unavailable`",
        "Restore the key file, or on a cluster the Secret with the API keys.",
    ),
    (
        "502 `backend_unavailable`, `backend_interrupted`",
        "The engine crashed or can't be reached. Run `noctaya explain SERVICE` and `noctaya logs SERVICE`.",
    ),
)


def page() -> str:
    """The whole page."""
    answers = [
        "| Response | What to do |",
        "|---|---|",
        *(f"| {code} | {cause} |" for code, cause in sorted(CLIENTS)),
    ]
    parts = [INTRODUCTION, "## What clients see\n", "\n".join(answers) + "\n"]
    causes = (f"| `{cause.name}` | {cause.remedy[0].upper()}{cause.remedy[1:]}. |" for cause in CAUSES)
    parts.append("\n".join([ENGINE_ERRORS, "| Cause | What to do |", "|---|---|", *causes]) + "\n")
    mistakes = (f"| {message} | {action} |" for message, action in FILE_MISTAKES)
    parts.append("\n".join([MODELS_FILE, "| The message has | What to do |", "|---|---|", *mistakes]) + "\n")
    parts.append("\n".join([ONE_MACHINE, *_rows(LOCAL_REMEDIES, LOCAL_REMEDIES.get)]) + "\n")
    for title, reasons in SECTIONS:
        parts.append(f"## {title}\n")
        parts.append("\n".join(_rows(map(str, reasons), remedy)) + "\n")
    return "\n".join(parts)


def _rows(reasons: Iterable[str], find_advice: Callable[[str], Remedy | None]) -> Iterable[str]:
    yield "| Reason | Meaning | What to do |"
    yield "|---|---|---|"
    several: dict[tuple[str, str], list[str]] = {}
    for reason in reasons:
        if (advice := find_advice(reason)) is not None:
            several.setdefault((advice.meaning, advice.action), []).append(reason)
    for (meaning, action), names in several.items():
        yield f"| {', '.join(f'`{name}`' for name in names)} | {meaning} | {action} |"


def main() -> int:
    """Write the page, or with `--check` compare; exit code 1 when it differs."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--output", type=Path, required=True)
    parser.add_argument("--check", action="store_true")
    wanted = parser.parse_args()
    text = page()
    if wanted.check:
        same = wanted.output.is_file() and wanted.output.read_text(encoding="utf-8") == text
        if not same:
            print(f"{wanted.output} is not what noctaya_cli.views.remedies_page gives", file=sys.stderr)
        return 0 if same else 1
    wanted.output.write_text(text, encoding="utf-8")
    return 0


if __name__ == "__main__":
    sys.exit(main())
