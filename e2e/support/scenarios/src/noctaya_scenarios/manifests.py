"""The Kubernetes objects of the scenarios, from the templates in `objects/`."""

import json
from pathlib import Path
from string import Template
from typing import Any, Final

import yaml
from noctaya_kit import Object

STUB_IMAGE: Final = "noctaya.invalid/noctaya/model-stub:0.13.0"
MISSING_IMAGE: Final = "noctaya.invalid/noctaya/no-such-image:0.0.0"
ACCELERATOR: Final = "noctaya.io/fake-gpu"
MORE_THAN_ANY_NODE_HAS: Final = 64
SLOW: Final[Object] = {"STUB_TOKEN_DELAY": "2s"}
LONG: Final = 300
"""A stream of LONG tokens from a SLOW runtime lasts ten minutes, or until `Scene.hurry`."""


def render(template: str, **values: object) -> list[Object]:
    """The documents of a template, with each `$name` replaced by its value as JSON."""
    text = Template((Path(__file__).with_name("objects") / f"{template}.yaml").read_text())
    quoted = {name: json.dumps(value) for name, value in values.items()}
    return list(yaml.safe_load_all(text.substitute(quoted)))


def stub_runtime(
    name: str, *, image: str = STUB_IMAGE, drain: bool = True, vllm: bool = False, **environment: str
) -> Object:
    changes: Object = {}
    if vllm:
        environment["STUB_ENGINE"] = "vllm"
        changes = {"family": "vllm", "lifecycle": {"engineDrains": True}}
    env = [{"name": key, "value": value} for key, value in environment.items()]
    (runtime,) = render("runtime", name=name, image=image, env=env, accelerator=ACCELERATOR, drain=drain)
    return merged(runtime, {"spec": changes})


def service_spec(runtime: str, **changes: Any) -> Object:
    return merged(render("service_spec", runtime=runtime)[0], changes)


def server(name: str, namespace: str, *ports: int, image: str, script: str = "") -> list[Object]:
    """A Deployment and its Service. It runs the Python script, or else the image's own command."""
    command = ["python3", "-I", "-c", script] if script else None
    named = [{"name": f"port-{port}", "port": port} for port in ports]
    return render(
        "server", name=name, namespace=namespace, image=image, command=command, probe=ports[0], ports=named
    )


def merged(base: Object, changes: Object) -> Object:
    """A copy with the changes merged in. None removes a field."""
    result = dict(base)
    for key, value in changes.items():
        if value is None:
            result.pop(key, None)
        elif isinstance(value, dict) and isinstance(result.get(key), dict):
            result[key] = merged(result[key], value)
        else:
            result[key] = value
    return result
