"""The commands of `ollama` that start scripts use: list, show, create, cp and rm."""

import json
import sys
from contextlib import closing
from http import HTTPStatus
from http.client import HTTPConnection
from pathlib import Path
from typing import Any


def run_command(words: list[str], *, host: str, port: int) -> None:
    """Send a command to the server. A failure ends the process with code 1, as it ends Ollama's."""

    def ask(method: str, path: str, **body: object) -> Any:
        with closing(HTTPConnection("127.0.0.1" if host == "0.0.0.0" else host, port)) as server:
            server.request(method, path, json.dumps(body) if body else None)
            response = server.getresponse()
            document = json.load(response)
        if response.status != HTTPStatus.OK:
            sys.exit(f"Error: {document['error']}")
        return document

    try:
        match words:
            case ["list" | "ls", *prefix]:
                print("NAME    ID    SIZE    MODIFIED")
                for model in ask("GET", "/api/tags")["models"]:
                    if model["name"].lower().startswith("".join(prefix).lower()):
                        print(f"{model['name']}    {model['digest'][:12]}    144 MB    1 second ago")
            case ["show", "--modelfile", name] | ["show", name, *_]:
                print(ask("POST", "/api/show", model=name)["modelfile"], end="")
            case ["create", name, "-f" | "--file", file] | ["create", "-f" | "--file", file, name]:
                ask("POST", "/api/create", model=name, **_read_modelfile(Path(file)))
            case ["cp", source, destination]:
                ask("POST", "/api/copy", source=source, destination=destination)
            case ["rm", name]:
                ask("DELETE", "/api/delete", model=name)
            case _:
                sys.exit(f"Error: the stub has no command {' '.join(words)!r}")
    except OSError as error:
        sys.exit(f"Error: {error}")


def _read_modelfile(file: Path) -> dict[str, Any]:
    """The fields of /api/create. FROM names a file or else a model; files are named, not uploaded."""
    fields: dict[str, Any] = {"adapters": {}, "parameters": {}}
    for line in file.read_text().splitlines():
        instruction, _, value = line.strip().partition(" ")
        path = file.parent / value.strip('" ')
        if instruction.upper() == "FROM":
            fields |= {"files": {str(path): ""}} if path.exists() else {"from": value}
        elif instruction.upper() == "ADAPTER":
            fields["adapters"][str(path)] = ""
        elif instruction.upper() == "PARAMETER":
            name, _, setting = value.partition(" ")
            fields["parameters"][name] = setting
    return fields
