"""Runs helm without the user's configuration."""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

Object = dict[str, Any]


class HelmFault(Exception):
    """helm refused; the message is what it said."""


@dataclass(frozen=True, kw_only=True)
class Helm:
    """One helm. `home` is a folder for its caches, `kubeconfig` its cluster if any: rendering needs none."""

    program: Path
    home: Path
    kubeconfig: Path | None = None

    def at(self, kubeconfig: Path) -> Helm:
        return replace(self, kubeconfig=kubeconfig)

    def run(self, *arguments: str | Path, values: Mapping[str, Any] | None = None) -> str:
        """Standard output of one call, with `values` as a file of values. Raises HelmFault."""
        argv = [self.program, *arguments, *([] if values is None else ["--values", "-"])]
        env = {name: value for name, value in os.environ.items() if not name.startswith(("HELM_", "KUBE"))}
        env |= {f"HELM_{name}_HOME": str(self.home / name) for name in ("CACHE", "CONFIG", "DATA")}
        # A kubeconfig that is not there is an empty one: no cluster by accident.
        env["KUBECONFIG"] = str(self.kubeconfig or self.home / "no-cluster")
        env |= {"GOGC": "400", "GOMAXPROCS": "1"}  # less CPU time for garbage and for idle threads
        stdin = json.dumps(values)
        done = subprocess.run(argv, input=stdin, env=env, capture_output=True, text=True, check=False)
        if done.returncode:
            raise HelmFault(done.stderr.strip() or done.stdout.strip())
        return done.stdout

    def template(
        self,
        chart: Path,
        values: Mapping[str, Any] | None = None,
        *,
        release: str = "noctaya",
        namespace: str = "noctaya-system",
        flags: tuple[str, ...] = (),
    ) -> list[Object]:
        text = self.run("template", release, chart, "--namespace", namespace, *flags, values=values or {})
        return [item for item in yaml.load_all(text, yaml.CSafeLoader) if item is not None]
