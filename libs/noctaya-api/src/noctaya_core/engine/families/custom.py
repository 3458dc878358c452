"""An engine of which nothing is known."""

from typing import Final

from noctaya_core.engine.families._traits import EngineTraits, Naming

TRAITS: Final = EngineTraits(serves_path=False, naming=Naming(adapter_flag="--lora-modules"))
