"""Runs and queries a Prometheus on loopback."""

import time
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Self

import httpx
import yaml
from noctaya_kit import Child, free_ports
from noctaya_kit.child import start_server
from noctaya_parts import ensure


class Prometheus:
    """Scrapes `jobs` and evaluates `rules` every second."""

    def __init__(self, folder: Path, *, jobs: Iterable[Mapping[str, Any]], rules: Mapping[str, Any]) -> None:
        (folder / "rules.yaml").write_text(yaml.safe_dump(dict(rules)))
        config = {
            "global": {"scrape_interval": "1s", "scrape_timeout": "1s", "evaluation_interval": "1s"},
            "scrape_configs": list(jobs),
            "rule_files": ["rules.yaml"],
        }
        (folder / "prometheus.yaml").write_text(yaml.safe_dump(config))
        self._folder = folder
        self._http = httpx.Client(trust_env=False, timeout=30.0)
        self.started_at = time.time()

    def __enter__(self) -> Self:
        self._child = start_server(self._spawn, lambda: self._http.get(f"{self._url}/-/ready"))
        return self

    def _spawn(self) -> Child:
        (port,) = free_ports(1)
        self._url = f"http://127.0.0.1:{port}"
        argv: list[str | Path] = [
            ensure("prometheus")["prometheus"],
            f"--config.file={self._folder / 'prometheus.yaml'}",
            f"--storage.tsdb.path={self._folder / 'data'}",
            f"--web.listen-address=127.0.0.1:{port}",
            "--enable-feature=exemplar-storage",
            "--log.level=warn",
        ]
        return Child("prometheus", argv, log=self._folder / "prometheus.log")

    def __exit__(self, *_: object) -> None:
        self._http.close()
        self._child.kill()

    def values(self, expression: str) -> dict[str, float]:
        """What an expression gives now: values by their labels, written as `a=b,c=d`."""
        found = self.get("query", query=expression)["result"]
        return {_label_text(series["metric"]): float(series["value"][1]) for series in found}

    def value(self, expression: str) -> float:
        """The only value that an expression gives, 0 when there is none."""
        (value,) = self.values(expression).values() or (0.0,)
        return value

    def fired(self, alert: str) -> set[str]:
        """What an alert fires about or has fired about since the start."""
        return self.firing(alert, "max_over_time({}[1h])")

    def firing(self, alert: str, when: str = "{}") -> set[str]:
        """What an alert fires about now."""
        series = f'ALERTS{{alertname="{alert}",alertstate="firing"}}'
        return set(self.values(f"max by (namespace, llmservice, phase, controller) ({when.format(series)})"))

    def rules(self) -> list[dict[str, Any]]:
        return [rule for group in self.get("rules")["groups"] for rule in group["rules"]]

    def get(self, path: str, **query: Any) -> Any:
        self._child.check_running()
        body = self._http.get(f"{self._url}/api/v1/{path}", params=query).json()
        if body["status"] != "success":
            raise ValueError(f"{path} {query}: {body['error']}")
        return body["data"]


def _label_text(labels: Mapping[str, str]) -> str:
    return ",".join(f"{name}={labels[name]}" for name in sorted(labels) if name != "__name__")
