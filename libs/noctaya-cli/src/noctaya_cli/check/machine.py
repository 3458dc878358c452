"""The processes and cards of this machine, as a check sees them."""

from __future__ import annotations

import os
import platform
from contextlib import closing, suppress
from typing import Final

import psutil
from noctaya_api.messages.model_description import ModelDescription, parse_description
from noctaya_api.v1alpha1.inference_runtime import Family
from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.check.placement import judge_shortfall
from noctaya_cli.check.report import Report, Result, Verdict, failed, not_checked, passed
from noctaya_cli.check.site import RunningEngine, wait_until
from noctaya_cli.check.standby.sizes import LARGE_BYTES, LARGE_SHARE, Comparison, Part, advice
from noctaya_cli.control.local import LocalControl
from noctaya_cli.errors import ClusterError
from noctaya_cli.fit.size import Size
from noctaya_cli.local.directory.runs import RunningService
from noctaya_cli.local.memory.reading import Reader, Reading, Usage
from noctaya_cli.machine.builds import installed_build, version_text
from noctaya_cli.machine.hardware import detect_hardware
from noctaya_cli.models.engines import GGUF_FAMILIES
from noctaya_cli.text.sizes import size_text

FREE_TIMEOUT: Final = 30.0
"""Seconds in which a driver takes back the memory of a process that has ended."""


class Machine:
    """Implements `Site` for a model of a run."""

    def __init__(self, control: LocalControl, name: str, report: Report) -> None:
        self._control = control
        self._name = name
        self._report = report
        self._hardware = detect_hardware(os.environ)
        self._processes: list[psutil.Process] = []
        self._free_before: dict[int, int] = {}
        self._engine = RunningEngine()
        self._awake = Reading()
        self._others_before: set[str] = set()
        cards = [
            f"{card.product or card.vendor} with {size_text(card.memory)}"
            + (f", driver {version_text(card.driver)}" if card.driver else "")
            for card in self._hardware.cards
        ]
        ram = size_text(self._hardware.host_memory)
        report.facts["machine"] = f"{platform.system()} {platform.machine()} with {ram} of RAM"
        report.facts["cards"] = "; ".join(cards) or "none"

    def rent_warning(self) -> str:
        """Return no warning, since a run rents nothing."""
        return ""

    def before_start(self) -> None:
        """Note the cards' free memory, and which other models run."""
        self._free_before = dict(self._read([]).free)
        self._others_before = self._other_replicas()

    def describe(self) -> None:
        """Note the engine's version and its planned flags."""
        service = self._service()
        version = ""
        with suppress(ValueError):  # a runtime of the user's has no version
            build = installed_build(Family(service.family), os.environ, self._hardware.cards)
            version = service.engine_version or version_text(build.version) or build.label
        self._report.facts["engine"] = f"{service.family or service.view.runtime} {version}".strip()
        self._report.facts.setdefault("flags", service.flags or "unknown")

    def engine(self) -> RunningEngine:
        """Read the engine's processes."""
        service, command, variables = self._service(), list[str](), dict[str, str]()
        with suppress(psutil.Error, IndexError):
            first = psutil.Process(service.pids[0])
            self._processes = [first, *first.children(recursive=True)]
            command = first.cmdline()
            variables = first.environ()
            self._report.privacy.hide_variables(variables)
        described = parse_description(service.description)
        self._engine = RunningEngine(
            command=command,
            variables=variables,
            # Apple's GPU has the vendor `cpu`.
            has_accelerator=service.vendor not in {"", Vendor.CPU} or bool(described.device_memory),
            concurrency=service.concurrency,
            device_bytes=sum(self._measure().cards),
            planned_bytes=described.device_memory or (service.planned_size or Size()).device,
            shares_host_memory=all(card.shares_host_memory for card in self._hardware.cards),
            description=described,
        )
        return self._engine

    def memory(self) -> Verdict:
        """Compare the engine's memory with the plan, in both directions."""
        return judge_shortfall(self._engine) or self._judge_excess()

    def _judge_excess(self) -> Verdict:
        """Measure the engine on its card, or in RAM if it was planned for none."""
        service, usage = self._service(), self._measure()
        planned = service.planned_size or _estimate(self._engine.description)
        on_card = bool(usage.cards or planned.device or self._engine.should_use_accelerator)
        measured = max(usage.cards, default=0) if on_card else usage.host
        where = "on its card" if on_card else "of RAM"
        if not measured:
            return not_checked(f"no tool tells how much the engine's processes take {where}")
        estimated = planned.device if on_card else planned.host
        if not estimated:
            return not_checked(f"the engine takes {size_text(measured)} {where}, but the plan has no size")
        part = Part.AWAKE if on_card else Part.HOST
        found = Comparison(model=self._name, part=part, estimated=estimated, measured=measured, is_read=True)
        text = f"the engine takes {size_text(measured)} {where}, and {size_text(estimated)} were planned"
        if found.differs_much and measured > estimated:
            if service.planned_size:
                return failed(text, " ".join(advice([found])))
            if service.family not in GGUF_FAMILIES:
                return not_checked(f"{text}, but without a size this engine fills what is free")
            return failed(text, "State the model's `memory` before it shares a card, and report this.")
        return passed(text)

    def freed(self) -> Verdict:
        """Look for processes of the engine, and compare the cards' free memory with that before the start."""
        if not wait_until(lambda: not self._survivors(), FREE_TIMEOUT):
            pids = " ".join(map(str, self._survivors()))
            return failed(f"processes of the engine still run: {pids}", "End them, and report this.")
        if self._service().vendor in {"", Vendor.CPU} and self._processes:
            return passed("all processes of the engine have ended, so their RAM is free")
        if not self._free_before:
            return not_checked("the free memory could not be read before the start")
        if self._other_replicas() != self._others_before or self._service().replicas:
            return not_checked("models have started or stopped meanwhile, which changes the free memory")
        wait_until(lambda: self._judge_cards().result is Result.PASSED, FREE_TIMEOUT, interval=1)
        return self._judge_cards()

    def node(self) -> None:
        """Skip the step, since a machine stays."""

    def _service(self) -> RunningService:
        state = self._control.state()
        for service in state.services if state else ():
            if service.name == self._name:
                return service
        raise ClusterError(f"{self._name} is no longer served")

    def _other_replicas(self) -> set[str]:
        state = self._control.state()
        others = [each for each in (state.services if state else ()) if each.name != self._name]
        return {replica for each in others for replica in each.replicas}

    def _read(self, pids: list[int]) -> Reading:
        cards = self._hardware.cards
        reader = Reader(os.environ, self._hardware.vendor, count=len(cards), name=lambda at: cards[at].id)
        with closing(reader):
            return reader.read(pids)

    def _measure(self) -> Usage:
        self._awake = self._read([each.pid for each in self._processes[:1]])
        return next(iter(self._awake.engines.values()), Usage())

    def _judge_cards(self) -> Verdict:
        """Judge the cards after the stop. Other programs take and free memory at any time."""
        now, awake = self._read(list(self._awake.engines)), self._awake
        if self._free_before.keys() - now.free.keys():
            raise ClusterError("the free memory could not be read after the stop")
        taken = max(before - now.free[index] for index, before in self._free_before.items())
        if taken <= LARGE_BYTES:
            return passed("the cards have as much free memory as before the start")
        held = sum(sum(usage.cards) for usage in awake.engines.values())
        returned = sum(max(0, free - awake.free.get(index, free)) for index, free in now.free.items())
        if held and returned >= (1 - LARGE_SHARE) * held:
            return passed(f"the engine had {size_text(held)}, and its stop freed {size_text(returned)}")
        text = f"{size_text(taken)} of a card's memory stay taken {FREE_TIMEOUT:g} s after the engine's end"
        if not (held and awake.free) or now.others - awake.others > LARGE_BYTES:
            return not_checked(f"{text}, but another program may have taken them")
        return failed(
            text,
            "Find the process that holds the memory with `nvidia-smi` or `amd-smi process`. "
            "If there is none, the driver has kept the memory, and the card needs a reset.",
        )

    def _survivors(self) -> list[int]:
        alive = []
        for process in self._processes:
            with suppress(psutil.Error):
                if process.is_running() and process.status() != psutil.STATUS_ZOMBIE:
                    alive.append(process.pid)
        return alive


def _estimate(described: ModelDescription) -> Size:
    """Read the estimate of a model that runs alone, and so was given no size."""
    return Size(device=described.device_memory, host=described.memory - described.device_memory)
