"""A cause with its remedy. A status shows both in one sentence, and `doctor` shows them apart."""

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Complaint:
    """What is wrong, and what to do about it. Both begin in lower case, and have no full stop."""

    cause: str
    remedy: str

    def __str__(self) -> str:
        return f"{self.cause}; {self.remedy}"

    @property
    def remedy_sentence(self) -> str:
        """The remedy as a sentence of its own."""
        return f"{self.remedy[:1].upper()}{self.remedy[1:]}."
