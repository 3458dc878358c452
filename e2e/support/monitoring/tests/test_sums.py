"""The sums of the panels, through restarts and with several gateways and operators."""

import subprocess
from pathlib import Path

import yaml
from noctaya_kit import Object
from noctaya_monitoring.queries import dashboard, filled, query

CHAT = 'namespace="models",llmservice="chat"'
CODER = 'namespace="models",llmservice="coder"'
FOREIGN = 'namespace="team",llmservice="chat"'
"""Another tenant, with the same names for its service and its key."""
FALLBACK = f'{CHAT},fallback="hosted",reason="starting"'
Shown = dict[tuple[str, str], dict[str, float]]
"""By dashboard and title, the values of a panel by their labels."""


def operators(metric: str, labels: str, per_minute: int) -> dict[str, str]:
    """A counter that a leader exports until minute 140, and another from minute 160, with a restart."""

    def run(first: int, last: int) -> str:
        return f"{1_000_000 + first * per_minute}+{per_minute}x{last - first}"

    name = f"noctaya_operator_accelerator_{metric}_total"
    return {
        f'{name}{{{labels},pod="old"}}': f"{run(0, 140)} stale",
        # One scrape of the former leader after the new one has begun.
        f'{name}{{{labels},pod="deposed"}}': f"_x160 {run(160, 160)} stale",
        f'{name}{{{labels},pod="new"}}': f"_x160 {run(160, 180)} stale _x9 {run(191, 240)}",
    }


HOURS = {
    **operators("seconds", f'{CHAT},state="serving"', 30),
    **operators("seconds", f'{CHAT},state="idle"', 15),
    **operators("saved_seconds", CHAT, 15),
    **operators("seconds", f'{FOREIGN},state="standby"', 6),
    **operators("saved_seconds", FOREIGN, 54),
    # Deleted after half an hour of the range, and made again half an hour before its end.
    f'noctaya_operator_accelerator_seconds_total{{{CODER},state="idle"}}': "9000+60x150 stale _x58 0+60x30",
    f'noctaya_operator_accelerators{{{CHAT},state="awake",pod="deposed"}}': "2x240",
    f'noctaya_operator_accelerators{{{CHAT},state="awake",pod="new"}}': "2x240",
    f'noctaya_operator_accelerators{{{FOREIGN},state="standby",pod="new"}}': "0.5x240",
}
HOURS_SHOWN: Shown = {
    ("overview", "Accelerator hours held"): {"": 2.7},
    ("overview", "Accelerator hours saved"): {"": 2.3},
    ("overview", "Accelerators held"): {CHAT: 2, FOREIGN: 0.5},
    ("overview", "Hours held by service"): {CHAT: 1.5, CODER: 1, FOREIGN: 0.2},
    ("overview", "Hours saved by service"): {CHAT: 0.5, FOREIGN: 1.8},
    ("overview", "Accelerator hours by state"): {
        'state="serving"': 1,
        'state="idle"': 1.5,
        'state="standby"': 0.2,
    },
    ("service", "Accelerator hours held"): {"": 1.5},
    ("service", "Accelerator hours saved"): {"": 0.5},
    ("service", "Accelerators held"): {'state="awake"': 2},
    ("service", "Accelerator hours by state"): {'state="serving"': 1, 'state="idle"': 0.5},
}

TOKENS = {
    f"noctaya_gateway_{series}": values
    for series, values in {
        # Two replicas: one that has run for long, and one whose container restarts.
        f'tokens_total{{{CHAT},key="web",direction="input",pod="a"}}': "50000+10x240",
        f'tokens_total{{{CHAT},key="web",direction="input",pod="b"}}': "700x150 900x29 0 100x59",
        f'tokens_total{{{CHAT},key="web",direction="output",pod="a"}}': "9000+1x240",
        # A key whose only request falls between two scrapes.
        f'tokens_total{{{CHAT},key="rare",direction="input",pod="a"}}': "_x200 77x40",
        # A service without keys moves from a gateway of its own to a shared one.
        f'tokens_total{{{CODER},direction="input",pod="own"}}': "400x130 450x19 stale",
        f'tokens_total{{{CODER},direction="input",pod="shared",llmgateway="all"}}': "_x150 25x90",
        f'tokens_total{{{FOREIGN},key="web",direction="output",pod="c"}}': "0+2x240",
        f'fallback_tokens_total{{{FALLBACK},direction="input",pod="a"}}': "100+4x240",
        f'fallback_tokens_total{{{FALLBACK},direction="output",pod="b"}}': "0+3x240",
        f'answers_without_usage_total{{{CHAT},key="web",pod="a"}}': "5+1x240",
        f'answers_without_usage_total{{{CHAT},key="web",pod="b"}}': "_x200 3x40",
        f'answers_without_usage_total{{{FOREIGN},key="web",pod="c"}}': "1x200 2x39",
    }.items()
}
TOKENS_SHOWN: Shown = {
    ("overview", "Input tokens"): {"": 1652},
    ("overview", "Output tokens"): {"": 360},
    ("overview", "Answers without usage"): {"": 124},
    ("overview", "Tokens a minute by service"): {CHAT: 11, CODER: 0, FOREIGN: 2},
    ("overview", "Tokens of fallbacks a minute"): {FALLBACK: 7},
    ("overview", "Tokens by service"): {
        f'{CHAT},direction="input"': 1577,
        f'{CHAT},direction="output"': 120,
        f'{CODER},direction="input"': 75,
        f'{FOREIGN},direction="output"': 240,
    },
    ("overview", "Tokens by key"): {
        'namespace="models",key="web",direction="input"': 1500,
        'namespace="models",key="web",direction="output"': 120,
        'namespace="models",key="rare",direction="input"': 77,
        'namespace="models",key="(no key)",direction="input"': 75,
        'namespace="team",key="web",direction="output"': 240,
    },
    ("service", "Input tokens"): {"": 1577},
    ("service", "Output tokens"): {"": 120},
    ("service", "Answers without usage"): {"": 123},
    ("service", "Tokens a minute by key"): {'key="web"': 11, 'key="rare"': 0},
    ("service", "Tokens by key"): {
        'key="web",direction="input"': 1500,
        'key="web",direction="output"': 120,
        'key="rare",direction="input"': 77,
    },
    ("service", "Answers without usage a minute"): {'key="web"': 1},
}


FOLLOWER = {
    f'{series}instance="{instance}"}}': f"{value}x240"
    for instance, leads in (("leader", 1), ("follower", 0))
    for series, value in (
        ("leader_election_master_status{", leads),
        ('noctaya_operator_services{phase="Ready",', 5),
        (f"noctaya_operator_prewarm_bytes_done{{{CHAT},", 1),
        (f"noctaya_operator_prewarm_bytes_total{{{CHAT},", 4),
    )
}
FOLLOWER_SHOWN: Shown = {
    ("overview", "Services by phase"): {'phase="Ready"': 5},
    ("overview", "Downloads"): {CHAT: 0.25},
}
SWAP = {
    f'noctaya_gateway_standby_state{{{CHAT},state="{state}",pod="{pod}"}}': f"{int(state == seen)}x240"
    for pod, seen in (("a", "waking"), ("b", "awake"))
    for state in ("waking", "awake")
}
SWAP_SHOWN: Shown = {("standby", "Residents by state"): {'state="waking"': 0.5, 'state="awake"': 0.5}}


def within_two_percent(name: str, title: str, expected: dict[str, float]) -> Object:
    """Prometheus extrapolates to the edges of a range, so a sum is not exact to the token."""
    expression = filled(query(name, title), span="2h", step="1m", rate_window="4m")
    wanted = " or ".join(constant(labels, value) for labels, value in expected.items())
    # The series that the panel shows and that are wrong or unexpected, and those that it lacks.
    right = f"abs(({expression}) - ({wanted})) <= 0.02 * ({wanted})"
    return {
        "expr": f"(({expression}) or ({wanted})) unless ({right})",
        "eval_time": "4h",
        "exp_samples": [],
    }


def constant(labels: str, value: float) -> str:
    expression = f"vector({value})"
    for label, _, text in (pair.partition("=") for pair in labels.split(",") if pair):
        expression = f'label_replace({expression}, "{label}", {text}, "", "")'
    return expression


def test_everything_is_counted_once_and_nothing_is_lost(promtool: str, tmp_path: Path) -> None:
    """The range is the last two of four hours."""
    tests = [
        {
            "interval": "1m",
            "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "promql_expr_test": [within_two_percent(*panel, values) for panel, values in shown.items()],
        }
        for series, shown in (
            (HOURS, HOURS_SHOWN),
            (TOKENS, TOKENS_SHOWN),
            (FOLLOWER, FOLLOWER_SHOWN),
            (SWAP, SWAP_SHOWN),
        )
    ]
    (tmp_path / "test.yaml").write_text(yaml.safe_dump({"tests": tests}))
    done = subprocess.run(
        [promtool, "test", "rules", tmp_path / "test.yaml"], check=False, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_every_panel_of_hours_or_tokens_has_its_values_checked() -> None:
    panels = {
        (name, panel["title"])
        for name in ("overview", "service")
        for panel in dashboard(name)["panels"]
        if any(word in panel["targets"][0]["expr"] for word in ("_accelerator", "_tokens_", "_without_usage"))
    }
    assert panels == {*HOURS_SHOWN, *TOKENS_SHOWN}
