"""Errors of a model that can't be listed, downloaded or run as asked."""

PER_MODEL = (
    "Each model has its own engine and args in the models file: `noctaya add MODEL -- ARGS`, "
    "then `noctaya run`"
)


class ModelUnavailable(Exception):
    """`reason` is the prewarm agent's word for the cause, such as NotFound; `message` is for the user."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason
        self.message = message


class OptionError(Exception):
    """Something the user gave can't work; the message may have several lines, one a problem."""
