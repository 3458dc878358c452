"""Plays a story, and notes what its users could see. It judges nothing."""

from __future__ import annotations

import asyncio
from collections import Counter

from cluster import NAMESPACE
from noctaya_api import names
from noctaya_kit.simulation.processes import LONGEST_STRIDE
from noctaya_operator.kinds import LLM_SERVICES
from noctaya_operator.kube.objects import Object, annotations_of

from world import GPU, Answer, Node, Pod, World, simulated
from world.kubernetes.evictions import empty_namespace
from world.machine import monotonic, timestamp
from world.outside import Defect
from world.programs.engine import engines_in
from world.search.copy_witness import CopyWitness, mounted_claim
from world.search.faults import Faults
from world.search.keys import OPEN, key_in, possible_keys
from world.search.manifests import (
    GATEWAY,
    KINDS,
    RUNTIMES,
    SERVICES,
    Manifests,
    adapters_of,
    changed,
    field,
    minimal,
)
from world.search.record import (
    COOLING,
    LAG,
    MINUTE,
    PATIENCE,
    RECOVERY,
    REST,
    SETTLING,
    Look,
    Record,
    Request,
    Rest,
    VariantVisit,
    Visit,
)
from world.search.sites import SECRETS, SITES, furnish
from world.search.statuses import complaint_in
from world.search.story import Changes, Step, Story
from world.search.witness import Witness, is_noctayas, notices_on
from world.trace import note

TIMED_STRIDE = 2
"""The seconds by which a poll may be late between a stream and the next check, since a rule times that."""


def first_manifests(story: Story) -> Manifests:
    site = SITES[story.site]
    usual = dict.fromkeys(RUNTIMES, site.runtime) | dict.fromkeys(SERVICES, site.service)
    present = [name for name in KINDS if name in story.objects or name in RUNTIMES]
    return {
        name: changed(changed(minimal(name), usual.get(name, {})), story.objects.get(name, {}))
        for name in present
    }


@simulated
async def play(story: Story, *, busy: bool = True, trace: bool = False) -> Record:
    """Each story begins with a check, and ends with a check or a rest. Then its owners delete everything."""
    async with SITES[story.site].world(busy=busy, trace=trace) as world:
        stage = Stage(world, trace=trace)
        await stage.apply(first_manifests(story))
        ending = [] if story.steps[-1:] in ([("check",)], [("rest",)]) else [("check",)]
        for step in [("check",), *story.steps, *ending, ("leave",)]:
            await stage.take(step)
        return stage.record


@simulated
async def install(site: str, manifests: Manifests) -> Visit:
    """See what the manifests of one service do in a new cluster."""
    async with SITES[site].world(busy=True) as world:
        stage = Stage(world)
        await stage.apply(manifests)
        await stage.check()
        return stage.record.visits[0]


class Stage(Faults):
    """Its public methods are the steps of stories."""

    def __init__(self, world: World, *, trace: bool = False) -> None:
        super().__init__(world)
        self._sources = dict(world.files("models"))
        self._starts_checked = 0
        self._trace = trace
        self._unseen: set[int] = set()
        self._checked = 0
        self._awake: set[str] = set()
        self._pods_at_edit = 0
        self._sent: list[asyncio.Task[Answer]] = []
        self._witness = Witness(world, self.record)
        world.state.store.listeners.append(self._witness)
        self._copy_witness = CopyWitness(world, self.record)
        world.state.store.listeners.append(self._copy_witness)
        world.kubernetes.followers.append(self._copy_witness.look_for_stalls)

    async def take(self, step: Step) -> None:
        self._taking = step
        name, *arguments = step
        if self._trace:
            note(f"step {self.record.step}: {name} {arguments or ''}")
        if waiting := getattr(self, name)(*arguments):
            await waiting
        self.record.step_ends.append(monotonic())

    @property
    def _services(self) -> list[str]:
        return [name for name in SERVICES if name in self._versions[-1]]

    # Owners

    async def apply(self, manifests: Manifests) -> None:
        """Write past the API server's faults, which are meant for the operator."""
        world = self._world
        for name, manifest in manifests.items():
            resource = world.server.resource_of(manifest)
            live = world.state.get(resource, manifest["metadata"].get("namespace", ""), name)
            if live is None:
                await world.user.create(manifest, field_manager="user")
                await world.settle(1)
                continue
            generation = live["metadata"]["generation"] + (live["spec"] != manifest["spec"])
            metadata = {"labels": manifest["metadata"].get("labels", {}), "generation": generation}
            former = annotations_of(self._versions[-1][name])
            others = {key: value for key, value in annotations_of(live).items() if key not in former}
            metadata["annotations"] = others | annotations_of(manifest)
            world.state.put(resource, live["metadata"] | metadata, spec=manifest["spec"])
        if self._has_faults and self._checked < len(self._versions):
            self._unseen.add(len(self._versions) - 1)
        self.record.versions.append((monotonic(), manifests))
        self._awake = set(filter(world.ready, self._services))
        self._disturbed_at = monotonic()
        await world.settle(5)
        self._pods_at_edit = len(world.state.history)

    async def edit(self, name: str, changes: Changes) -> None:
        manifests = self._versions[-1]
        await self.apply(manifests | {name: changed(manifests[name], changes)})

    async def retrain(self, name: str, variant: str, how: str) -> None:
        """An adapter gets a `good`, `broken`, `refused` or `larger` version, and its owner asks for that."""
        outside = self._world.outside
        service = self._versions[-1][name]
        entry = adapters_of(service).get(variant)
        if entry is None or entry["adapter"]["uri"] not in outside.adapters:
            return
        rank = 128 if how == "larger" else 0
        adapter = outside.retrain(
            entry["adapter"]["uri"], is_broken=how == "broken", is_refused=how == "refused", rank=rank
        )
        edited = entry | {"version": str(adapter.training)}
        variants = [edited if each is entry else each for each in field(service, "variants")]
        await self.edit(name, {"variants": variants})

    async def delete_gateway(self) -> None:
        manifests = dict(self._versions[-1])
        resource = self._world.server.resource_of(manifests.pop(GATEWAY))
        await self._world.user.delete(resource, NAMESPACE, GATEWAY)
        await self.apply(manifests)

    async def delete_and_restore(self, what: str) -> None:
        """Delete a service or the `namespace`, wait until its Pods have gone, and apply all again."""
        world = self._hurt()
        pods = [pod for pod in world.state.pods.values() if pod.key.namespace == NAMESPACE]
        if what == "namespace":
            world.server.terminating_namespaces.add(NAMESPACE)
            empty_namespace(world.state, NAMESPACE, spared="models")
        else:
            pods = [pod for pod in pods if pod.name.startswith(what)]
            await world.user.delete(LLM_SERVICES, NAMESPACE, what)
        leaving = world.state.spawn(world.state.until(lambda: all(pod.has_ended for pod in pods)))
        self._follow(leaving)
        await leaving
        world.server.terminating_namespaces.clear()
        furnish(world)
        await self.apply(self._versions[-1])
        await self.pause(LAG)

    async def stop(self, name: str) -> None:
        """Do as `noctaya stop` does."""
        await self.edit(name, {f"annotations.{names.ANNOTATION_STOP}": timestamp()})

    def add_node(self, name: str) -> None:
        self._world.add_node(Node(name, labels={"pool": "gpu"}))

    async def undo(self) -> None:
        """Apply the manifests that the story began with."""
        await self.apply(self._versions[0])

    async def take_back(self) -> None:
        """Apply the manifests from before the last edit."""
        await self.apply(self._versions[-2:][0])

    async def leave(self) -> None:
        world = self._world
        await asyncio.gather(*self._sent)
        world.state.store.listeners.remove(self._witness)
        world.state.store.listeners.remove(self._copy_witness)
        self.record.pods = world.state.history
        self.record.passes = dict(world.passes)
        self.record.replicas = {name: world.replicas(name, ever=True) for name in self._services}
        self.record.gpu_seconds = {name: world.gpu_seconds(name) for name in self._services}
        for name, manifest in reversed(self._versions[-1].items()):
            namespace = manifest["metadata"].get("namespace", "")
            await world.user.delete(world.server.resource_of(manifest), namespace, name)
        await world.settle(RECOVERY)
        self.record.left_behind = self._objects()
        self.record.deliveries.update(each.body["user"] for each in world.received if "user" in each.body)

    # Clients

    def send(self, name: str, seconds: float) -> None:
        """Ask the model, and briefly each of its adapters."""
        spawn = self._world.state.spawn
        self._sent.append(spawn(self._request(name, seconds)))
        self._sent += [spawn(self._request(name, 1, each)) for each in adapters_of(self._versions[-1][name])]

    def stream(self, name: str, seconds: float) -> None:
        """Ask for a stream whose first token takes that long. Heartbeats keep its client waiting."""
        self._world.clock.longest_stride = TIMED_STRIDE
        self._sent.append(self._world.state.spawn(self._request(name, seconds, stream=True)))

    async def keep_asking(self, name: str, seconds: float) -> None:
        """Ask until the model answers, or for so long."""
        deadline = monotonic() + seconds
        while monotonic() < deadline:
            if (await self.ask(name)).ok:
                return

    async def give_up(self, name: str, times: int) -> None:
        """So many clients leave after 30 s, one after another. No rule asks for their answers."""
        for _ in range(times):
            await self._world.ask(name, patience=30)

    async def ask(self, name: str) -> Answer:
        """Wait for an answer. Where the owner has cold requests rejected, the client tries again."""
        is_rejected = field(self._versions[-1][name], "endpoint.coldStart.mode") == "reject"
        for _ in range(15 if is_rejected else 1):
            answer = await self._request(name, 1)
            await self.pause(10 if answer.ok else MINUTE / 2)
            if answer.ok:
                break
        return answer

    async def pause(self, seconds: float) -> None:
        await self._world.settle(seconds)

    async def _request(
        self, name: str, seconds: float, model: str | None = None, *, stream: bool = False
    ) -> Answer:
        world = self._world
        user = str(next(world.state.numbers))
        sent_at = monotonic()
        is_asleep = sleeps_well(world.status(name))
        answer = await world.ask(
            name,
            model=model,
            key=self._key(name),
            user=user,
            seconds=seconds,
            patience=PATIENCE,
            stream=stream,
        )
        if self._trace:
            note(f"{model or name} answers {answer}")
        pod = next((each.pod for each in world.received if each.body.get("user") == user), None)
        if pod and any(engine.defect for engine in engines_in(pod)):
            self.record.defective.add(pod)
        self.record.requests.append(
            Request(
                step=self.record.step,
                name=name,
                model=model,
                sent_at=sent_at,
                answer=answer,
                pod=pod,
                found_it_asleep=is_asleep,
            )
        )
        return answer

    def _key(self, name: str) -> str:
        """The status only chooses among the keys that the manifests allow."""
        possible = possible_keys(name, self._versions, self._unseen)
        reported = key_in(self._world.status(name).get("authentication", {}).get("secretRef"))
        return reported if reported in possible else max(possible)

    # Observations

    async def look(self) -> None:
        """Read each status beside the Pods that are really ready, unless those have just changed."""
        world = self._world
        before = {name: world.ready(name) for name in self._services}
        await self.pause(LAG)
        for name, ready in before.items():
            is_steady = ready == world.ready(name)
            service = world.the(LLM_SERVICES, name)
            self.record.looks.append(
                Look(self.record.step, monotonic(), service, len(ready) if is_steady else None)
            )

    async def _end_faults(self) -> None:
        """Let the faults do their work for a while, and then end them."""
        if self._has_faults:
            await self.pause(SETTLING - LAG)
            await self.look()
            await self._heal()

    def _objects(self) -> list[Object]:
        return [obj for _, _, obj in self._world.state.store.everything() if is_noctayas(obj)]

    async def check(self) -> None:
        """End the faults, and visit each service."""
        self._world.clock.longest_stride = LONGEST_STRIDE
        await self._end_faults()
        await self.pause(SETTLING)
        for name in self._services:
            self.record.visits.append(await self._visit(name))
        self._checked = len(self._versions)
        self._starts_checked = len(self.record.journal.starts)
        self._is_calm = True
        self._mend()

    async def _visit(self, name: str) -> Visit:
        world = self._world
        answers = [await self.ask(name)]
        if any(each.obstacle for each in self.record.journal.starts[self._starts_checked :]):
            self._is_calm = False
        # Without faults, a model that is reported as broken has nothing to recover from.
        is_settled = self._is_calm and world.status(name).get("phase") == "Degraded"
        if not (answers[0].ok or is_settled):
            await self.pause(RECOVERY)
            answers.append(await self.ask(name))
        if answers[-1].status >= 500 and not complaint_in(world.status(name)):
            await self.pause(SETTLING)  # one error proves nothing, so a test request comes first
        pod = answers[-1].pod
        holders = [other for other in self._services if any(map(_holds_a_gpu, world.replicas(other)))]
        sources = world.files("models")
        return Visit(
            step=self.record.step,
            at=monotonic(),
            last_start=next(reversed(self.record.starts_of(name)), None),
            has_another_node=self._has_another_node(),
            objects=self._objects(),
            patched=self._patched.get(name, (0, 0)),
            patches=world.cache(name).patches(),
            changed_sources=[
                path for path in sources | self._sources if sources.get(path) != self._sources.get(path)
            ],
            name=name,
            versions=self._versions,
            is_calm=self._is_calm,
            disturbed_at=self._disturbed_at,
            was_awake=name in self._awake,
            answers=answers,
            status=world.status(name),
            rivals=set(holders) - {name},
            missing={
                each.image for each in world.replicas(name) if "PullBackOff" in str(each.stored["status"])
            }
            - world.outside.images.keys(),
            is_new_pod=pod is not None and pod.number > self._pods_at_edit,
            key=self._key(name),
            with_other_keys=await self._try_other_keys(name),
            by_model_name=await self._ask_by_model_name(name) if pod else None,
            variants=await self._visit_variants(name, answers[-1]),
        )

    async def _visit_variants(self, name: str, base: Answer) -> list[VariantVisit]:
        if not (base.ok and base.pod.labels[names.LABEL_LLMSERVICE] == name):
            return []
        visits = []
        for variant in sorted(
            {each for manifests in self._versions for each in adapters_of(manifests[name])}
        ):
            is_good = self._is_good(adapters_of(self._versions[-1][name]).get(variant), base)
            if is_good and self._world.variants(name).get(variant, {}).get("state") != "Ready":
                await self.pause(RECOVERY)
                await self.ask(name)
            answer = await self._request(name, 1, variant)
            await self.pause(10)
            if not is_good and self._world.variants(name).get(variant, {}).get("state") == "Ready":
                await self.pause(LAG - 10)  # only this request has shown that the engine refuses it
            visits.append(VariantVisit(variant, answer, self._world.variants(name).get(variant, {}), is_good))
        return visits

    def _is_good(self, entry: Object | None, base: Answer) -> bool:
        outside = self._world.outside
        if entry is None or entry["adapter"]["uri"] not in outside.adapters:
            return False
        versions = outside.adapters[entry["adapter"]["uri"]][int(entry.get("version", "1")) - 1 :]
        if outside.sources[base.source].defect is Defect.TAKES_NO_ADAPTERS:
            return False
        width = outside.sources[base.source].width
        return all(each.width == width and not (each.is_broken or each.is_refused) for each in versions)

    def _has_another_node(self) -> bool:
        state = self._world.state
        working = [node for node in state.nodes.values() if node.gpus and not node.has_broken_gpus]
        return any(not any(map(_holds_a_gpu, state.pods_on(node))) for node in working)

    async def _try_other_keys(self, name: str) -> list[Answer]:
        if self._key(name) == OPEN:
            return []
        keys = {"", *(data.get("key", "") for data in SECRETS.values())} - {self._key(name)}
        return [await self._world.ask(name, key=key, patience=5) for key in sorted(keys)]

    async def _ask_by_model_name(self, name: str) -> Answer | None:
        scheme, _, model = field(self._versions[-1][name], "model.source.uri", "").partition("://")
        if scheme != "hf" or not self._world.status(name).get("gateway"):
            return None
        return await self._world.ask(GATEWAY, model=model, key=self._key(name), patience=PATIENCE)

    async def rest(self) -> None:
        """Leave the services alone for a long time."""
        world = self._world
        await self._end_faults()
        await asyncio.gather(*self._sent)
        await self.pause(COOLING)
        world.forget_requests()
        before = {name: world.gpu_seconds(name) for name in self._services}
        await self.pause(REST - LAG)
        await self.look()
        for name in self._services:
            writes = [each for each in world.writes() if each.name.startswith(name)]
            pods = [pod for pod in world.state.pods.values() if pod.name.startswith(name)]
            rest = Rest(
                step=self.record.step,
                name=name,
                services=[each[name] for each in self._versions],
                weights=self._weights(name),
                adapters=world.cache(name, claim=mounted_claim(world, name)).adapters(),
                at=monotonic(),
                objects=self._objects(),
                notices={each for pod in pods for each in notices_on(pod.stored)},
                gpu_seconds=world.gpu_seconds(name) - before[name],
                writes=Counter(f"{each.resource.kind} {each.name}" for each in writes),
                status=world.status(name),
            )
            self.record.rests.append(rest)

    def _weights(self, name: str) -> list[set[str]]:
        disks = self._world.cache(name).disks
        return [{file.source for file in disk.files.values() if file.weights} for disk in disks]


def sleeps_well(status: Object) -> bool:
    if status.get("update", {}).get("state", "Verified") != "Verified":
        return False
    return status.get("phase") == "ScaledToZero"


def _holds_a_gpu(pod: Pod) -> bool:
    return bool(pod.node and pod.requests[GPU])
