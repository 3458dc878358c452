"""The result of `fit`, in the lines that `run` and `deploy` print. Pure."""

from noctaya_api.v1alpha1.vendor import Vendor

from noctaya_cli.fit.fitting import AGENT_CONTEXT, ContextSource, Fit
from noctaya_cli.fit.refusal import Refusal
from noctaya_cli.text.sizes import size_text


def fit_rows(fit: Fit) -> dict[str, str]:
    """The memory and the context, each under its label."""
    prompts = fit.choice.spare_host_memory if fit.choice.is_bounded else 0
    # A model in RAM is counted with its prompt cache, so its sum must have that too.
    is_in_ram = all(each.vendor is Vendor.CPU for each in fit.layout.devices)
    rows = {"needs": _needs(fit, prompts if is_in_ram else 0), "context": _context(fit)}
    if fit.choice.slots:
        rows["slots"] = f"{fit.choice.slots} requests at once, each with a whole context"
    if prompts and not is_in_ram:
        rows["prompt cache"] = f"up to {size_text(fit.layout.use.prompt_cache + prompts)} of RAM"
    return rows


def refusal_text(label: str, refusal: Refusal) -> str:
    """The lines that say why the model `label` can't run, and what would work."""
    remedies = ["what would work:", *(f"  {each}" for each in refusal.remedies)] if refusal.remedies else []
    return "\n".join((f"{label}: {refusal.reason}", *remedies))


def _needs(fit: Fit, prompts: int) -> str:
    estimate, main, choice = fit.estimate, fit.estimate.main, fit.choice
    text = size_text(main.total + prompts)
    if fit.layout.available:
        text += f" of {size_text(fit.layout.available)}"
    text += f": weights {size_text(main.weights)}"
    if main.cache:
        text += f" + KV cache {size_text(main.cache)}"
    # The engine's part includes a small prompt cache, to which the spare RAM is added.
    included = fit.layout.use.prompt_cache if prompts else 0
    text += f" + engine {size_text(main.buffers + main.engine - included)}"
    if prompts:
        text += f" + prompt cache {size_text(included + prompts)}"
    if estimate.offloaded > fit.layout.model.input_weights:
        text += f"; {size_text(estimate.offloaded)} more in host memory"
    if choice.memory_fraction and not choice.is_bounded and fit.layout.shares_host_memory:
        text += f"; limited to {choice.memory_fraction:.0%} of the memory, which the host uses too"
    if choice.max_sequences:
        text += f"; up to {choice.max_sequences} requests at once, since each needs memory of its own"
    return text


def _context(fit: Fit) -> str:
    tokens, limit = fit.context, fit.layout.model.max_context
    of_limit = f"{tokens:,} of the model's {limit:,} tokens" if limit else f"{tokens:,} tokens"
    with_limit = f"; the model's limit is {limit:,} tokens" if limit else ""
    match fit.context_source:
        case ContextSource.USER:
            is_stored = tokens == fit.layout.model.stored_context and not fit.layout.settings.context
            origin = "from its Modelfile" if is_stored else "as asked"
            return f"{tokens:,} tokens, {origin}{with_limit if tokens > limit else ''}"
        case ContextSource.ENGINE:
            return (
                "the longest that fits"
                if fit.choice.context_is_minimum
                else f"the engine's default{with_limit}"
            )
        case ContextSource.MODEL:
            return f"{tokens:,} tokens, the model's limit"
        case ContextSource.AIM:
            more = ", or more if they fit" if fit.choice.context_is_minimum else ""
            return f"{of_limit}{more}"
        case ContextSource.NEIGHBOURS:
            return f"{of_limit}, which leaves room for other models"
        case ContextSource.MEMORY:
            text = f"about {of_limit}" if fit.choice.context_is_minimum else of_limit
            return f"{text}, {_shortage(fit)}"


def _shortage(fit: Fit) -> str:
    """Why the context is shorter than the model's limit, and what the aim lacks."""
    layout = fit.layout
    aim = min(AGENT_CONTEXT, layout.model.max_context or AGENT_CONTEXT)
    if fit.context >= aim:
        return (
            "since a longer context would move more of the model to RAM"
            if fit.estimate.spilled
            else "the longest that fits"
        )
    wanted = layout.estimate(aim)
    lack = wanted.spilled or wanted.main.total - layout.available
    more = f"{size_text(lack)} more memory" if lack > 0 else "more host memory"
    return f"since {aim:,} need {more}"
