"""Plays a story, and notes what its users could see. It judges nothing."""

from __future__ import annotations

import asyncio
from collections import Counter

from cluster import NAMESPACE
from fake_apiserver.store import Change
from noctaya_api import names
from noctaya_operator.kinds import INFERENCE_RUNTIMES, LLM_SERVICES
from noctaya_operator.kube.objects import Key, Object
from noctaya_operator.kube.resources import DEPLOYMENTS, PODS
from noctaya_operator.kube.resources import SECRETS as SECRET_OBJECTS

from world import GPU, Answer, Defect, Pod, World, simulated
from world.kubernetes.state import condition
from world.machine import monotonic
from world.programs.engine import Engine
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
    MINUTE,
    PATIENCE,
    RECOVERY,
    REST,
    SETTLING,
    Fault,
    Record,
    Request,
    Rest,
    Stop,
    VariantVisit,
    Visit,
)
from world.search.sites import SECRETS, SITES, furnish
from world.search.story import Changes, Step, Story
from world.trace import note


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
    """Each story begins and ends with a check, and then its owners delete everything."""
    async with SITES[story.site].world(busy=busy, trace=trace) as world:
        stage = Stage(world, trace=trace)
        await stage.apply(first_manifests(story))
        ending = [] if story.steps[-1:] == [("check",)] else [("check",)]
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


class Stage:
    """Its public methods are the steps of stories. A fault lasts until the next check or rest.

    A broken GPU and a bad commit last until the end of the next check, and nobody mends damaged files.
    """

    def __init__(self, world: World, *, trace: bool = False) -> None:
        self.record = Record(world.state.journal)
        self._taking: Step = ()
        self._sources = dict(world.files("models"))
        self._patched: dict[str, tuple[float, int]] = {}
        self._spoilt: dict[str, Defect | None] = {}
        """The sources whose newest commit is bad, with the defect that they had before."""
        self._starts_checked = 0
        self._world = world
        self._trace = trace
        self._unseen: set[int] = set()
        self._checked = 0
        self._is_calm = True
        self._disturbed_at = 0.0
        self._has_faults = False
        self._awake: set[str] = set()
        self._switched_awake: dict[str, bool] = {}
        self._degraded: set[str] = set()
        self._pods_at_edit = 0
        self._sent: list[asyncio.Task[Answer]] = []
        self._restart: asyncio.Task[None] | None = None
        world.state.store.listeners.append(self._watch_as_helm)
        world.state.store.listeners.append(self._watch_pods)
        world.state.store.listeners.append(self._watch_services)

    async def take(self, step: Step) -> None:
        self._taking = step
        name, *arguments = step
        if self._trace:
            note(f"step {self.step}: {name} {arguments or ''}")
        if waiting := getattr(self, name)(*arguments):
            await waiting
        self.record.step_ends.append(monotonic())

    @property
    def step(self) -> int:
        return len(self.record.step_ends)

    @property
    def _versions(self) -> list[Manifests]:
        return [manifests for _, manifests in self.record.versions]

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
            if field(live, "model.source.uri") != field(manifest, "model.source.uri"):
                self._switched_awake[name] = bool(world.replicas(name))
            generation = live["metadata"]["generation"] + (live["spec"] != manifest["spec"])
            metadata = {"labels": manifest["metadata"].get("labels", {}), "generation": generation}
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
        """An adapter gets a `good`, a `broken` or a `larger` version, and its owner asks for that."""
        outside = self._world.outside
        service = self._versions[-1][name]
        entry = adapters_of(service).get(variant)
        if entry is None or entry["adapter"]["uri"] not in outside.adapters:
            return
        rank = 128 if how == "larger" else 0
        adapter = outside.retrain(entry["adapter"]["uri"], is_broken=how == "broken", rank=rank)
        edited = entry | {"version": str(adapter.training)}
        variants = [edited if each is entry else each for each in field(service, "variants")]
        await self.edit(name, {"variants": variants})

    async def undo(self) -> None:
        """Apply the manifests that the story began with."""
        await self.apply(self._versions[0])

    async def take_back(self) -> None:
        """Apply the manifests from before the last edit."""
        await self.apply(self._versions[-2:][0])

    async def leave(self) -> None:
        world = self._world
        await asyncio.gather(*self._sent)
        world.state.store.listeners.remove(self._watch_pods)
        self.record.replicas = {name: world.replicas(name, ever=True) for name in self._services}
        for name, manifest in reversed(self._versions[-1].items()):
            namespace = manifest["metadata"].get("namespace", "")
            await world.user.delete(world.server.resource_of(manifest), namespace, name)
        await world.settle(RECOVERY)
        stored = [obj for _, _, obj in world.state.store.everything()]
        self.record.left_behind = [obj for obj in stored if _is_noctayas(obj)]
        self.record.deliveries.update(each.body["user"] for each in world.received if "user" in each.body)

    # Clients

    def send(self, name: str, seconds: float) -> None:
        """Ask the model, and briefly each of its adapters."""
        spawn = self._world.state.spawn
        self._sent.append(spawn(self._request(name, seconds)))
        self._sent += [spawn(self._request(name, 1, each)) for each in adapters_of(self._versions[-1][name])]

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

    async def _request(self, name: str, seconds: float, model: str | None = None) -> Answer:
        world = self._world
        user = str(next(world.state.numbers))
        sent_at = monotonic()
        is_asleep = _sleeps_well(world.status(name))
        answer = await world.ask(
            name, model=model, key=self._key(name), user=user, seconds=seconds, patience=PATIENCE
        )
        if self._trace:
            note(f"{model or name} answers {answer}")
        pod = next((each.pod for each in world.received if each.body.get("user") == user), None)
        self.record.requests.append(
            Request(
                step=self.step,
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

    # Faults

    def _hurt(self, *, destroys: bool = False) -> World:
        self.record.faults.append(Fault(self._taking, destroys, monotonic()))
        self._is_calm = False
        self._has_faults = True
        return self._world

    def lose(self, kind: str, service: str) -> None:
        """Somebody deletes a service's objects of one kind."""
        state = self._hurt(destroys=True).state
        for resource, key, _ in state.store.everything():
            if resource.kind == kind and key.name.startswith(service):
                if resource == PODS:
                    state.delete_pod(state.pods[key])
                else:
                    state.remove(resource, key)

    def lose_secret(self, name: str) -> None:
        self._hurt().state.remove(SECRET_OBJECTS, Key(NAMESPACE, name))

    def lose_node(self, index: int) -> None:
        nodes = list(self._world.state.nodes)
        self._hurt(destroys=True).set_node(nodes[index % len(nodes)], up=False)

    def outage(self, what: str) -> None:
        self._hurt().set_outage(what, down=True)

    def fail_starts(self, times: int) -> None:
        self._hurt().fail_starts(times)

    def crash(self, name: str) -> None:
        self._hurt(destroys=True).crash_engines(name)

    def api_errors(self, verb: str, status: int, times: int) -> None:
        self._hurt().server.faults.fail(verb=verb, status=status, times=times)

    def late_watch(self, kind: str, seconds: float) -> None:
        self._hurt().delay_watches(kind, seconds)

    async def kill_operator(self, seconds: float) -> None:
        """The story goes on, and another operator starts after so many seconds."""

        async def restart() -> None:
            await self.pause(seconds)
            self._world.start()

        if self._restart is None or self._restart.done():
            await self._hurt().stop()
            self._restart = self._world.state.spawn(restart())

    async def _heal(self) -> None:
        """Let the faults do their work for a while, and then end them."""
        world = self._world
        if not self._has_faults:
            return
        await self.pause(SETTLING)
        world.server.faults.clear()
        world.fail_starts(0)
        furnish(world)
        for what in ("hub", "registry", "keda"):
            world.set_outage(what, down=False)
        for name in world.state.nodes:
            world.set_node(name, up=True)
        if self._restart is not None:
            await self._restart
        for fault in self.record.faults:
            fault.ended_at = min(fault.ended_at, monotonic())
        self._has_faults = False
        self._disturbed_at = monotonic()

    # Damage

    def damage(self, name: str, how: str) -> None:
        """`how` is a method of `Cache`."""
        loses_the_claim = how == "lose_claim"
        cache = self._hurt(destroys=loses_the_claim).cache(name)
        getattr(cache, how)()
        # A rented node takes its folders with it.
        is_rented = not any(node.startswith("gpu") for node in self._world.state.nodes)
        self._patched[name] = (monotonic(), 0 if loses_the_claim or is_rented else len(cache.patches()))

    def break_gpu(self, name: str) -> None:
        """The node on which a service ran last starts no engine any more."""
        self._hurt()
        for start in self.record.starts_of(name)[-1:]:
            start.pod.node.has_broken_gpus = True

    def push(self, name: str, quality: str) -> None:
        """The source of a service gets a `good` or a `bad` commit."""
        outside = self._hurt().outside
        source = field(self._versions[-1][name], "model.source.uri")
        if source not in outside.sources:
            return
        defect = outside.sources[source].defect
        if quality == "bad":
            self._spoilt.setdefault(source, defect)
            defect = Defect.CRASHES_AT_START
        outside.push(source, defect)

    def drop_commits(self) -> None:
        self._hurt().outside.history.clear()

    def _mend(self) -> None:
        """Broken GPUs are replaced, and bad commits are reverted."""
        broken = [node for node in self._world.state.nodes.values() if node.has_broken_gpus]
        if broken or self._spoilt:
            self._hurt()  # a service may need time to notice
        for node in broken:
            node.has_broken_gpus = False
        while self._spoilt:
            self._world.outside.push(*self._spoilt.popitem())

    # Observations

    def _watch_as_helm(self, change: Change) -> None:
        runtime = change.new
        if change.resource != INFERENCE_RUNTIMES or not _looks_done(runtime):
            return
        for service in filter(_looks_done, self._world.state.store.all(LLM_SERVICES)):
            update = service["status"].get("update", {})
            if (field(service, "updatePolicy"), update.get("state")) != ("Verify", "Verified"):
                continue
            good = update["lastGood"]
            if good["runtime"] == change.key.name and good["image"] != field(runtime, "container.image"):
                self.record.early_successes.setdefault(service["metadata"]["name"], self.step)

    def _watch_services(self, change: Change) -> None:
        if change.resource != LLM_SERVICES or change.new is None:
            return
        if condition(change.new, "Degraded").get("status") == "True":
            self._degraded.add(change.key.name)

    def _watch_pods(self, change: Change) -> None:
        state = self._world.state
        pod = state.pods.get(change.key) if change.resource == PODS else None
        if pod is None or condition(pod.stored, "Ready").get("status") != "True":
            return
        if _has_a_defect(pod):
            self.record.defective.add(pod)
        if not pod.is_leaving or "deletionTimestamp" in change.old["metadata"]:
            return
        if pod.stored["metadata"]["ownerReferences"][0]["kind"] != "ReplicaSet":
            return
        owners = [each for each in state.store.all(DEPLOYMENTS) if each["metadata"]["uid"] == pod.owner]
        others = [each for each in state.pods.values() if each.owner == pod.owner and each.is_active]
        stop = Stop(
            step=self.step,
            at=monotonic(),
            name=pod.labels.get(names.LABEL_LLMSERVICE, ""),
            pod=pod,
            is_wanted=any(field(each, "replicas", 1) for each in owners),
            running=[each for each in others if names.CONTAINER_SERVING in each.containers],
            ready=[each for each in others if each.is_ready],
        )
        self.record.stops.append(stop)

    async def check(self) -> None:
        """End the faults, and visit each service."""
        await self._heal()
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
        pod = answers[-1].pod
        holders = [other for other in self._services if any(map(_holds_a_gpu, world.replicas(other)))]
        sources = world.files("models")
        return Visit(
            step=self.step,
            at=monotonic(),
            last_start=next(reversed(self.record.starts_of(name)), None),
            has_another_node=self._has_another_node(name),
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
            visits.append(VariantVisit(variant, answer, self._world.variants(name).get(variant, {}), is_good))
        return visits

    def _is_good(self, entry: Object | None, base: Answer) -> bool:
        outside = self._world.outside
        if entry is None or entry["adapter"]["uri"] not in outside.adapters:
            return False
        versions = outside.adapters[entry["adapter"]["uri"]][int(entry.get("version", "1")) - 1 :]
        width = outside.sources[base.source].width
        return all(each.width == width and not each.is_broken for each in versions)

    def _has_another_node(self, name: str) -> bool:
        state = self._world.state
        if any(disk.node for disk in self._world.cache(name).disks):
            return False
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
        await self._heal()
        await asyncio.gather(*self._sent)
        await self.pause(COOLING)
        world.forget_requests()
        self._degraded.clear()
        before = {name: world.gpu_seconds(name) for name in self._services}
        await self.pause(REST)
        for name in self._services:
            writes = [each for each in world.writes() if each.name.startswith(name)]
            rest = Rest(
                step=self.step,
                name=name,
                services=[each[name] for each in self._versions],
                weights=self._weights(name),
                adapters=world.cache(name).adapters(),
                was_switched_awake=self._switched_awake.get(name, False),
                was_degraded=name in self._degraded,
                gpu_seconds=world.gpu_seconds(name) - before[name],
                writes=Counter(f"{each.resource.kind} {each.name}" for each in writes),
                status=world.status(name),
            )
            self.record.rests.append(rest)

    def _weights(self, name: str) -> list[set[str]]:
        disks = self._world.cache(name).disks
        return [{file.source for file in disk.files.values() if file.weights} for disk in disks]


def _sleeps_well(status: Object) -> bool:
    if status.get("update", {}).get("state", "Verified") != "Verified":
        return False
    return status.get("phase") == "ScaledToZero"


def _has_a_defect(pod: Pod) -> bool:
    servers = [server for container in pod.containers.values() for server in container.servers.values()]
    return any(isinstance(server, Engine) and server.defect for server in servers)


def _looks_done(obj: Object | None) -> bool:
    """Read an object as Helm, Flux and Argo CD do."""
    if obj is None or obj.get("status", {}).get("observedGeneration") != obj["metadata"]["generation"]:
        return False
    return all(condition(obj, kind).get("status") != "True" for kind in ("Reconciling", "Stalled"))


def _holds_a_gpu(pod: Pod) -> bool:
    return bool(pod.node and pod.requests[GPU])


def _is_noctayas(obj: Object) -> bool:
    is_managed = obj["metadata"].get("labels", {}).get(names.LABEL_MANAGED_BY) == names.MANAGED_BY
    return is_managed or obj["apiVersion"].startswith(names.GROUP)
