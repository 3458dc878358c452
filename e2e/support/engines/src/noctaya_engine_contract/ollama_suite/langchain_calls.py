"""Calls through langchain-ollama."""

from typing import Any

from langchain_core.messages import AIMessage, HumanMessage, ToolMessage
from langchain_ollama import ChatOllama, OllamaEmbeddings, OllamaLLM

from ..clients import PLAIN_HTTP
from ..families import CITY
from .calls import ANSWER, PROMPT, TEXTS, TOOL, Clients, call
from .models import CHAT, EMBED, PLAIN, THINKER


def settings(clients: Clients, model: str) -> dict[str, Any]:
    return {"model": model, "base_url": clients.url, "client_kwargs": dict(PLAIN_HTTP)}


@call(PLAIN)
def langchain_chat(clients: Clients, model: str) -> None:
    chat = ChatOllama(**settings(clients, model), validate_model_on_init=True, num_predict=3)
    usage = chat.invoke(PROMPT).usage_metadata
    assert usage
    assert usage["output_tokens"] == 3


@call(CHAT)
def langchain_tools(clients: Clients, model: str) -> None:
    chat = ChatOllama(**settings(clients, model)).bind_tools([TOOL])
    messages: list[Any] = []
    for city, weather in (("Rome", "sunny"), ("Oslo", "cold")):
        messages += [
            HumanMessage(f"Weather in {city}?"),
            AIMessage("", tool_calls=[{"name": "get_weather", "args": {"city": city}, "id": city}]),
            ToolMessage(weather, tool_call_id=city),
            AIMessage(f"It is {weather}."),
        ]
    messages.append(HumanMessage("Weather in Paris?"))
    answer = chat.invoke(messages)
    (asked,) = answer.tool_calls
    assert asked["args"] == {"city": "Paris"}
    assert chat.invoke([*messages, answer, ToolMessage("hot", tool_call_id=asked["id"])]).text == "It is hot."


@call(CHAT)
def langchain_structured_output(clients: Clients, model: str) -> None:
    chat = ChatOllama(**settings(clients, model)).with_structured_output({"title": "City", **CITY})
    examples = [("human", "Capital of Italy?"), ("ai", '{"city": "Rome"}')]
    assert chat.invoke([*examples, ("human", "Capital of France?")]) == {"city": "Paris"}


@call(THINKER)
def langchain_reasoning(clients: Clients, model: str) -> None:
    messages: list[Any] = []
    for country, capital in (("Italy", "Rome"), ("Norway", "Oslo")):
        thoughts = {"reasoning_content": f"I know {country}."}
        messages += [
            HumanMessage(f"Capital of {country}?"),
            AIMessage(f"{capital}.", additional_kwargs=thoughts),
        ]
    answer = ChatOllama(**settings(clients, model), reasoning=True).invoke([*messages, "Capital of France?"])
    assert answer.additional_kwargs["reasoning_content"].strip() == "I know France."


@call(CHAT)
def langchain_completion(clients: Clients, model: str) -> None:
    assert "".join(OllamaLLM(**settings(clients, model)).stream(PROMPT)) == ANSWER


@call(EMBED)
def langchain_embeddings(clients: Clients, model: str) -> None:
    embedder = OllamaEmbeddings(**settings(clients, model), validate_model_on_init=True)
    assert [len(vector) for vector in embedder.embed_documents(TEXTS)] == [384, 384]
