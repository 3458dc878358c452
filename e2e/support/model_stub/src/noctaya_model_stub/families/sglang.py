"""SGLang's own route for text, beside the plain stub's."""

from collections.abc import Mapping
from typing import ClassVar

from ..apis.answer import Answer, Object
from ..apis.completions import SglangText
from ..connection import Request, Response
from .plain import Plain


class Sglang(Plain):
    apis: ClassVar[Mapping[str, type[Answer]]] = {**Plain.apis, "/generate": SglangText}

    def generate(self, request: Request, body: Object) -> Response:
        if isinstance(sampling := body.get("sampling_params"), dict):
            body = {**body, "max_tokens": sampling.get("max_new_tokens")}
        return super().generate(request, body)
