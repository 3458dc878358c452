"""Which of a model's names the lists show."""

from noctaya_gateway.catalogue.model_names import ModelNames


def test_the_engines_own_name_is_hidden_and_its_adapter_is_not() -> None:
    names = ModelNames(
        listed=("qwen3-5",),
        aliases=("Qwen/Qwen3.5", "Qwen3.5"),
        learned=("weights.gguf", "sql"),
        guess="weights.gguf",
        listed_as=("Qwen3.5",),
    )
    assert names.shown(names.ids) == ["Qwen3.5", "sql"]


def test_a_model_whose_listed_name_leads_elsewhere_shows_its_others() -> None:
    names = ModelNames(listed=("qwen3-5",), listed_as=("Qwen3.5",))
    assert names.shown(names.ids) == ["qwen3-5"]
