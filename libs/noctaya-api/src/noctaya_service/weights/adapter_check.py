"""What the checks of PEFT and GGUF adapters share."""

from noctaya_api.messages.adapters import Cause


class AdapterFault(Exception):
    """An adapter is not taken. The message calls the adapter "it"."""

    def __init__(self, cause: Cause, message: str) -> None:
        super().__init__(message)
        self.cause = cause


def unsupported(what: str) -> AdapterFault:
    """The fault of a sound adapter that the engine would refuse, or apply only in part."""
    message = f"{what}, which this engine can't apply; merge it into its base and serve that as a model"
    return AdapterFault(Cause.UNSUPPORTED, message)


def wrong_base(what: str) -> AdapterFault:
    """The fault of an adapter for another model."""
    return AdapterFault(Cause.WRONG_BASE, f"it does not fit this model: {what}")
