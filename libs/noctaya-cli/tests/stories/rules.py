"""What must hold once the faults have ended. Each exception has its reason."""

import asyncio
from pathlib import Path

from noctaya_cli.local.directory.runs import RunState
from noctaya_kit.simulation.clock import now

from .edits import SIZES, Entry, mistakes_in
from .programs import NONSENSE, Fault, LlamaServer
from .stage import ALIAS, Answer, Broken, Stage

SETTLING = 10
RECOVERY = 1200
"""Seconds. It outlasts the longest pause between two starts, and that before an update's second try."""
IDLE = 3 * 3600


def require(holds: object, rule: str, seen: object) -> None:
    if not holds:
        raise Broken(rule, str(seen))


async def check(stage: Stage) -> None:
    await _end_faults(stage)
    if stage.is_refused:
        await _check_refusal(stage)
        return
    answers = [await _check_model(stage, name) for name in stage.models]
    for answer in filter(_is_own, answers):
        await _check_variants(stage, answer.name)
    await _check_access(stage)
    stage.shaken = {each.name for each in answers if not _is_own(each)}
    stage.with_fallback.clear()
    stage.note_excuses()


async def rest(stage: Stage) -> None:
    await _end_faults(stage)
    await asyncio.sleep(IDLE)
    if stage.is_refused or any(each.get("minReplicas") for each in stage.models.values()):
        return  # the owner wants replicas, or did in the file that is still in force
    computer = stage.computer
    computer.written.clear()
    await asyncio.sleep(1800)
    awake = [each.service for each in computer.hardware.engines]
    require(not awake, "without demand, the GPU comes free", awake)
    require(not computer.written, "without demand, writes end", set(computer.written))
    left = {each.name for each in (await computer.state()).services} - stage.models.keys()
    require(not left, "nothing is left of a removed model", left)


async def _end_faults(stage: Stage) -> None:
    for engine in stage.computer.hardware.engines:
        if engine.fault is Fault.SLOW:
            engine.fault = None
        if (engine.hangs or engine.fault) and "--alias" not in engine.flags:
            engine.kill()  # the manual leaves a `command` that goes bad to its owner
    await asyncio.gather(*stage.copies.values())
    for answer in await asyncio.gather(*stage.requests):
        _check_answer(stage, answer)
    stage.requests.clear()
    await asyncio.sleep(SETTLING)
    sound = [each.log.stem for each in stage.computer.replaced_engines() if each.is_sound]
    require(not sound, "no healthy engine is replaced", sound)


async def _ask_until_replaced(stage: Stage, name: str) -> None:
    """Only clients raise a suspicion. They also keep the model awake, so that no sleep ends the fault."""
    deadline = now() + 2 * RECOVERY
    while bad := [each.log.stem for each in stage.engines(name) if each.fault]:
        require(now() < deadline, "an engine that has gone bad is replaced", bad)
        await asyncio.gather(*(stage.answer(name, patience=30) for _ in stage.engines(name)))
        await asyncio.sleep(SETTLING)


def _is_own(answer: Answer) -> bool:
    return answer.engine is not None and answer.engine.service == answer.name


def _check_answer(stage: Stage, answer: Answer) -> None:
    if answer.name in stage.trained:
        _check_adapter(answer)
        return
    require(not answer.adapter, "a base answers without an adapter", answer)
    if answer.engine is None:
        require(answer.name in stage.shaken, "a request fails only for a reason", answer)
        return
    require(answer.text != NONSENSE, "overwritten weights answer no further request", answer)
    require(_is_own(answer) or answer.name in stage.with_fallback, "a name reaches its own model", answer)


def _check_adapter(answer: Answer) -> None:
    if answer.engine is not None:
        applied = [label.partition(" ")[0] for label in answer.adapter.split("+")]
        require(applied == [answer.name], "a variant answers with its own adapter", answer)
        require(answer.name.startswith(answer.engine.service), "a name reaches its own model", answer)
        require(answer.adapter.endswith("well"), "a broken adapter never answers", answer)


async def _check_variants(stage: Stage, name: str) -> None:
    for variant in stage.variants(name):
        answer = await stage.answer(variant)
        _check_adapter(answer)
        if not stage.can_work(name) or stage.is_crowded_out(name):
            continue  # the previous settings have the previous adapters
        status = (await variant_statuses(stage))[variant]
        if label := stage.trained[variant]:
            require(answer.adapter == label, "the adapter that a path holds now answers", answer)
        told = status["state"], "digest" in status
        true = "Ready" if label else "Failed", answer.engine is not None
        require(told == true, "a variant's status is true", f"{status}, and {answer}")


async def variant_statuses(stage: Stage) -> dict[str, Entry]:
    services = (await stage.computer.state()).services
    return {each["name"]: each for one in services for each in one.object["status"].get("variants", ())}


async def _check_refusal(stage: Stage) -> None:
    require((await stage.computer.state()).edit_refusal, "the status tells of a refused edit", "")
    for name in sorted(stage.models.keys() - stage.shaken):
        _check_answer(stage, await stage.answer(name))


async def _check_model(stage: Stage, name: str) -> Answer:
    await _ask_until_replaced(stage, name)
    answer = await stage.answer(name)
    _check_answer(stage, answer)
    entry = stage.models[name]
    if "fallback" in entry and not _is_own(answer):
        return answer  # the owner prefers another model's answer to a wait
    if stage.must_answer(name):
        if answer.engine is None:  # it may have waited for the start that failed
            await asyncio.sleep(SETTLING)
            answer = await stage.answer(name)
        if not _is_wanted(stage, answer):
            await asyncio.sleep(IDLE if answer.engine else RECOVERY)  # a new try stops no engine that serves
            answer = await stage.answer(name)
        require(answer.engine, "a model answers again", answer)
        require(_is_wanted(stage, answer), "a good edit arrives", answer)
    if _is_own(answer) and (label := stage.label(answer.engine.flags["--model"])):
        require(answer.text == label, "the weights that a path holds now answer", f"{answer}, not {label}")
        if stage.has_policy(name) and stage.can_work(name):
            stage.protected.add(name)
    if not stage.is_crowded_out(name):
        _check_status(stage, answer, await _state_after(stage, answer))
    return answer


async def _state_after(stage: Stage, answer: Answer) -> RunState:
    """One request may be the client's fault, so only a row of errors or of waits must show."""
    if answer.status not in {0, 500, 502, 504}:
        return await stage.computer.state()
    for _ in range(5):
        await stage.answer(answer.name, patience=30)
        await asyncio.sleep(SETTLING)
    state = await stage.computer.state()
    await _end_faults(stage)
    return state


def _is_wanted(stage: Stage, answer: Answer) -> bool:
    if answer.engine is None:
        return False
    return not stage.can_work(answer.name) or _follows(answer.engine, stage.models[answer.name])


def _follows(engine: LlamaServer, entry: Entry) -> bool:
    pairs = [
        (engine.program.parent.name, Path(entry.get("program", "bin/llama-server")).parent.name),
        (Path(engine.flags["--model"]).name, Path(entry["source"]).name),
        (engine.flags.get("--temp", ""), entry.get("args", "").removeprefix("--temp ")),
        (engine.env.get("TUNING"), entry.get("env", {}).get("TUNING")),
    ]
    return all(running == written for running, written in pairs)


def _check_status(stage: Stage, answer: Answer, state: RunState) -> None:
    name = answer.name
    views = [each.view for each in state.services if each.name == name]
    lines = [state.edit_refusal, state.left_out.get(name, "")]
    lines += [problem.text for view in views for problem in view.problems]
    lines += [str(view.update.stored) for view in views if view.update and view.update.is_rolled_back]
    lines += [view.repairing for view in views]
    red = " ".join(filter(None, lines))
    if stage.can_work(name):
        has_reason = name in stage.shaken or not all(map(stage.trained.get, stage.variants(name)))
        require(not red or has_reason, "the status of a model that works is green", red)
        return
    is_trying = any(view.update.state == "Trying" for view in views if view.update)
    if is_trying or not all(each.healthy for each in stage.engines(name)):
        return  # a start that still goes on has no verdict
    require(red, "the status is red unless the model answers as it is written", answer)
    causes = mistakes_in(stage.models[name])
    if stage.label(stage.models[name]["source"]):
        told = f"{red} {[view.last_failure for view in views]}".lower()
        require(any(word.lower() in told for word in causes), "a red status names the cause", told)


async def _check_access(stage: Stage) -> None:
    gone = sorted(SIZES.keys() - stage.models.keys())
    gone += sorted(set(stage.trained).difference(*map(stage.variants, stage.models)))
    if stage.alias_target not in stage.models:
        gone.append(ALIAS)
    elif stage.can_work(stage.alias_target) and stage.alias_target not in stage.shaken | stage.with_fallback:
        answer = await stage.answer(ALIAS)
        require(answer.text.startswith(stage.alias_target), "an alias reaches its model", answer)
    for name in gone:
        answer = await stage.answer(name)
        require(not answer.engine, "a removed name reaches no model", answer)
    for key in stage.keys[:-1]:
        for name in stage.models:
            answer = await stage.answer(name, key=key)
            require(answer.status == 401, "a withdrawn key opens nothing", answer)
