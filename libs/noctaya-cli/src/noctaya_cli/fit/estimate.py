"""The memory that a model takes with one engine on given devices. Pure; sizes are bytes."""

from bisect import bisect_right
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Final

from noctaya_core.engine.description import CacheKind, Device, Layers, Model
from noctaya_core.engine.memory import CHECKPOINTS, MemoryUse
from noctaya_core.engine.settings import Settings

CONTEXT_STEP: Final = 1024
HOST_SHARE: Final = 0.85
"""Of the host's memory; the rest is left to the system and other programs."""
SHARED_SHARE: Final = 0.8
"""Of the host's memory, for a device that uses it. A machine without free memory can freeze."""
_CACHE_VALUE: Final = 2
"""Engines keep keys and values in 16 bits, however the weights are quantised."""
_CELL_STEP: Final = 256
_FLOAT: Final = 4
_MASK_VALUE: Final = 6
"""ggml builds the attention mask in 32 bits, and copies it to 16."""
_LAYER_WIDTHS: Final = 6
"""How many times a token's hidden state a layer holds beside the mask."""
_IMAGE_BUFFER: Final = 1 << 29
"""Assumed for computing with a projector."""


@dataclass(frozen=True, kw_only=True)
class Need:
    """What a replica takes on one device, or in host memory."""

    weights: int = 0
    cache: int = 0
    """The KV cache and recurrent states."""
    buffers: int = 0
    """For computing one batch; part of `engine` where the engine does not reserve them."""
    engine: int = 0

    @property
    def total(self) -> int:
        """The sum of the parts."""
        return self.weights + self.cache + self.buffers + self.engine


@dataclass(frozen=True, kw_only=True)
class Estimate:
    """A replica's size on each of its devices and in host memory."""

    devices: tuple[Need, ...]
    host: Need
    spilled: int = 0
    """What the engine moves to the host unasked; included in `host`."""

    @property
    def main(self) -> Need:
        """The sum over the devices, or the host's part on CPUs."""
        parts = self.devices or (self.host,)
        return Need(
            weights=sum(each.weights for each in parts),
            cache=sum(each.cache for each in parts),
            buffers=sum(each.buffers for each in parts),
            engine=sum(each.engine for each in parts),
        )

    @property
    def offloaded(self) -> int:
        """Weights and cache in host memory beside the devices."""
        return self.host.weights + self.host.cache if self.devices else 0


@dataclass(frozen=True, kw_only=True)
class Layout:
    """A model with one engine on exactly these devices, or on CPUs without any."""

    model: Model
    use: MemoryUse
    settings: Settings
    devices: tuple[Device, ...]
    host_memory: int
    """0 if unknown."""
    host_is_budget: bool = False
    """Whether the user has stated `host_memory` for the models, so that none of it is kept for the system."""
    weights_scale: float = 1
    stated_share: float = 0
    """The part of each device to which the user or the platform limits the engine; 0 for no limit."""
    splits_layers: bool = False
    """Whether each device takes whole layers by its room, instead of an equal part of each."""
    usual_input: int = 0
    """Tokens of an embedder's input for which the scores are counted; 0 for the longest input."""
    reads_from_disk: bool = False
    """Whether the weights on the host need not fit into its RAM."""
    split: tuple[float, ...] = ()
    """Each device's part of the layers, if the owner has stated it."""

    @property
    def shares_host_memory(self) -> bool:
        """Whether the devices' memory is the host's."""
        return any(each.shares_host_memory for each in self.devices)

    @cached_property
    def memories(self) -> tuple[int, ...]:
        """Each device's whole memory; 0 if unknown."""
        return tuple(
            each.memory or (self.host_memory if each.shares_host_memory else 0) for each in self.devices
        )

    @cached_property
    def rooms(self) -> tuple[int, ...]:
        """What the engine can count on, on each device."""
        # Memory that the firmware sets aside for an integrated GPU can exceed what is left to the host.
        is_hosts = self.shares_host_memory and max(self.memories) <= self.host_memory
        shared = int(self.host_memory * SHARED_SHARE) if is_hosts else 0
        share, most = (self.stated_share, 0) if self.stated_share else (self.use.share, shared)
        return tuple(
            min(int(memory * share), device.free_memory or memory, most or memory)
            for device, memory in zip(self.devices, self.memories, strict=True)
        )

    @property
    def is_known(self) -> bool:
        """Whether the memory that holds the model is known."""
        return all(self.memories) if self.devices else bool(self.host_memory)

    @property
    def available(self) -> int:
        """The room on all devices, or on the host without any; 0 if unknown."""
        if not self.devices:
            return self.host_memory if self.host_is_budget else int(self.host_memory * HOST_SHARE)
        if not self.is_known:
            return 0
        if self.split:  # the first device that is full ends it
            fullest = min(room / part for room, part in zip(self.rooms, self.split, strict=True))
            return int(fullest * sum(self.split))
        return sum(self.rooms) if self.splits_layers else len(self.rooms) * min(self.rooms)

    @property
    def spills(self) -> bool:
        """Whether the engine moves to the host what does not fit. It knows nothing of a stated share."""
        return self.use.spills and bool(self.devices) and self.is_known and not self.stated_share

    @property
    def spare_host_memory(self) -> int:
        """The host's memory beside that of the devices."""
        return max(0, self.host_memory - (sum(self.memories) if self.shares_host_memory else 0))

    @property
    def weights(self) -> int:
        """The loaded weights, with the projector, the adapters and the draft model."""
        own = int(self.model.weights * self.weights_scale) + self.model.projector + self.model.adapters
        return own + (self._draft.weights if self._draft else 0)

    @property
    def host_weights(self) -> int:
        """The weights that are in host memory however much room the devices have."""
        if not self.devices:
            return self.weights
        kept = self.settings.host_weights(self.model, len(self.devices))
        has_own_input = self.use.uses_ggml and not self.model.ties_embeddings
        return min(self.weights, max(kept, self.model.input_weights if has_own_input else 0))

    @property
    def device_capacity(self) -> int:
        """The most that the devices could hold if nothing else were on them."""
        whole = (
            sum(self.memories) if self.splits_layers else len(self.memories) * min(self.memories, default=0)
        )
        return int(whole * (self.stated_share or 1))

    @property
    def holds_weights(self) -> bool:
        """False only if the weights alone are known to be too large."""
        if not self.is_known or self.settings.has_unknown_room:
            return True
        spare = self.spare_host_memory if self.host_memory and not self.reads_from_disk else self.weights
        if self.spills or not self.devices or (self.shares_host_memory and self.host_weights):
            return self.weights <= self.device_capacity + spare
        return self.weights - self.host_weights <= self.device_capacity and self.host_weights <= spare

    @property
    def sequence_state(self) -> int:
        """The recurrent states of one sequence."""
        return sum(each.count * each.state for each in self.model.layers)

    @property
    def stated_cache(self) -> int:
        """The size that the settings give the cache, on all devices together; 0 if they give none."""
        return self.settings.cache * max(1, len(self.devices))

    def cache(self, tokens: int) -> int:
        """The KV cache and recurrent states for a context, on all devices together."""
        if not self.use.keeps_cache:
            return 0
        kv_cache = sum(self._cells(each, tokens) * self._cell_size(each) for each in self.model.layers)
        own = self._cache_buffers * int(kv_cache) + self.use.slots * self.sequence_state
        return own + (self._draft.cache(tokens) if self._draft else 0)

    def conversation(self, tokens: int) -> int:
        """Compute what one sequence of this length takes in a prompt cache, with its checkpoints."""
        use = replace(self.use, slots=1, checkpoints=CHECKPOINTS)
        one = replace(self, use=use, settings=replace(self.settings, contexts=1, buffer_tokens=0))
        return one.cache(tokens) + one._checkpoints()

    @property
    def token_size(self) -> int:
        """One token in all layers, on all devices together."""
        return int(sum(map(self._cell_size, self.model.layers))) + (
            self._draft.token_size if self._draft else 0
        )

    @property
    def token_scores(self) -> int:
        """The RAM that each token of an embedder's input takes while the engine reads it."""
        return _FLOAT * (self.model.vocabulary + self.model.hidden_size) if self.use.scores_all_tokens else 0

    def buffers(self, tokens: int) -> int:
        """The compute buffer of ggml on each device: for the largest step of a batch."""
        if not self.use.uses_ggml:
            return 0
        model, batch = self.model, min(self.use.batch or tokens, tokens)
        logits = 0 if model.is_encoder else _FLOAT * (model.vocabulary + 2 * model.hidden_size)
        scores = 0 if self.use.flash_attention else _FLOAT * model.heads
        windows = (self._cells(each, tokens) for each in model.layers if each.kind is CacheKind.WINDOW)
        span = self._buffer_tokens(tokens)
        masks = _MASK_VALUE * (span + max(windows, default=0))
        attention = masks + span * scores + _FLOAT * _LAYER_WIDTHS * model.hidden_size
        feed_forward = _FLOAT * ((2 if model.is_encoder else 3) * model.feed_forward + 2 * model.hidden_size)
        return batch * max(logits, attention, feed_forward) + (
            self._draft.buffers(tokens) if self._draft else 0
        )

    def estimate(self, tokens: int) -> Estimate:
        """The sizes for a context, after the engine has spilled what it must."""
        unspilled = self._unspilled(tokens)
        main, host = unspilled.main, unspilled.host
        excess = main.total + len(self.devices) * self.use.margin - self.available
        if not self.spills or excess <= 0:
            return unspilled
        weights = min(excess, main.weights)
        cache = min(excess - weights, main.cache)
        return Estimate(
            devices=self._spread(main.weights - weights, main.cache - cache, tokens),
            host=replace(host, weights=host.weights + weights, cache=host.cache + cache),
            spilled=weights + cache,
        )

    def fits(self, tokens: int, *, spilling: bool = False) -> bool:
        """Whether the estimate is within the room, if known. Without `spilling` the margin stays free too."""
        if 0 < self.stated_cache < self.cache(tokens):
            return False
        if not self.is_known:
            return True
        estimate = self.estimate(tokens)
        if self.reads_from_disk:
            estimate = replace(estimate, host=replace(estimate.host, weights=0))
        margin = 0 if spilling else len(self.devices) * self.use.margin
        if estimate.main.total + margin > self.available or (estimate.spilled and not spilling):
            return False
        offloads = estimate.offloaded > self.model.input_weights and self.host_memory
        return not offloads or estimate.host.total <= self.spare_host_memory * HOST_SHARE

    def longest_context(self, limit: int, *, spilling: bool = False) -> int:
        """The longest context up to `limit` that fits; 0 if none does."""
        if self.fits(limit, spilling=spilling):
            return limit
        lengths = range(CONTEXT_STEP, limit, CONTEXT_STEP)
        return CONTEXT_STEP * bisect_right(
            lengths, False, key=lambda each: not self.fits(each, spilling=spilling)
        )

    @cached_property
    def _draft(self) -> "Layout | None":
        return replace(self, model=self.model.draft) if self.model.draft else None

    def _unspilled(self, tokens: int) -> Estimate:
        cache, engine = self.cache(tokens), self.use.host_overhead + self._checkpoints()
        cache, batch = max(cache, self.stated_cache), min(self.use.batch or tokens, tokens)
        engine += self.token_scores * min(batch, self.usual_input or batch)
        if not self.devices:
            if self.model.projector:
                engine += _IMAGE_BUFFER
            host = Need(weights=self.weights, cache=cache, buffers=self.buffers(tokens), engine=engine)
            return Estimate(devices=(), host=host)
        layers, on_devices = self.model.layer_count, self.settings.gpu_layers
        host_cache = cache * max(0, layers - on_devices) // layers if layers and on_devices is not None else 0
        host_cache = cache if self.settings.cache_on_host else host_cache
        mask = _FLOAT * batch * self._buffer_tokens(tokens) if self.use.uses_ggml else 0
        return Estimate(
            devices=self._spread(self.weights - self.host_weights, cache - host_cache, tokens),
            host=Need(weights=self.host_weights, cache=host_cache, buffers=mask, engine=engine),
        )

    def _spread(self, weights: int, cache: int, tokens: int) -> tuple[Need, ...]:
        images = (_IMAGE_BUFFER if self.model.projector else 0) // len(self.devices)
        fixed = Need(buffers=self.buffers(tokens), engine=self.use.device_overhead + images)
        parts = [max(1, room - fixed.total) if self.splits_layers else 1 for room in self.rooms]
        whole = sum(parts)
        return tuple(
            replace(fixed, weights=weights * part // whole, cache=cache * part // whole) for part in parts
        )

    @property
    def _cache_buffers(self) -> int:
        return 1 if self.settings.is_pooled else self.settings.contexts

    def _buffer_tokens(self, tokens: int) -> int:
        """How many tokens one buffer of the KV cache holds: one context, or in a pool all of them."""
        return self.settings.buffer_tokens or tokens * self.settings.contexts // self._cache_buffers

    def _cells(self, layers: Layers, tokens: int) -> int:
        """How many tokens these layers keep in one buffer."""
        whole = self._buffer_tokens(tokens) + self._encoder_cells(tokens)
        if layers.kind is not CacheKind.WINDOW or self.use.whole_windows:
            return whole
        sharing = self.use.slots // self._cache_buffers
        cells = sharing * layers.window + (self.use.batch or tokens)
        return min(whole, -(-cells // _CELL_STEP) * _CELL_STEP)

    def _encoder_cells(self, tokens: int) -> int:
        """Count the positions of an encoder's output that each layer of its decoder keeps too."""
        if not self.model.is_encoder_decoder:
            return 0
        # The further step covers the rounding to blocks, which is large beside so short a context.
        return max(self.model.encoder_positions, self.use.encoder_tokens, tokens) + _CELL_STEP

    def _cell_size(self, layers: Layers) -> float:
        """One token in these layers. With more devices than KV heads, tensor parallelism copies the heads."""
        ranks = 1 if self.splits_layers else self.settings.tensor_parallel or len(self.devices)
        heads = 1 if layers.kind is CacheKind.LATENT else layers.kv_heads
        copies = max(1, ranks / heads) if heads else 1
        # An engine that loads the weights in 32 bits keeps the cache in 32 too.
        value = _CACHE_VALUE * self.settings.kv_scale * max(1, self.weights_scale)
        return layers.count * layers.token_values * value * copies

    def _checkpoints(self) -> int:
        if not self.use.uses_ggml:
            return 0
        windows = (each for each in self.model.layers if each.kind is CacheKind.WINDOW)
        return self.use.checkpoints * (
            self.sequence_state + int(sum(each.window * self._cell_size(each) for each in windows))
        )
