"""A kubelet plugin for dynamic resource allocation that accepts every claim and prepares nothing.

A Pod runs this file's text with the arguments DRIVER SOCKET, in an image that has gRPC.
The messages have so few fields that they need no generated code.
"""

import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import grpc
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet


def encode(number: int, value: bytes) -> bytes:
    """A protobuf field that holds a string or a message."""
    assert len(value) < 128, "the length must fit one byte"
    return bytes([number << 3 | 2, len(value)]) + value


def decode(number: int, message: bytes) -> list[bytes]:
    """The values of a protobuf field that holds strings or messages."""
    fields: Any = UnknownFieldSet(Empty.FromString(message))  # its type stub lacks iteration
    return [field.data for field in fields if field.field_number == number]


def accept_claims(request: bytes, _context: object) -> bytes:
    """A map from each claim's UID to a result without devices or an error."""
    uids = [uid for claim in decode(1, request) for uid in decode(2, claim)]
    return b"".join(encode(1, encode(1, uid) + encode(2, b"")) for uid in uids)


def serve(driver: str, socket: str) -> None:
    # Type, name and version. Without an endpoint, the kubelet sends claims to the same socket.
    info = encode(1, b"DRAPlugin") + encode(2, driver.encode()) + encode(4, b"v1.DRAPlugin")

    def registered(status: bytes, _context: object) -> bytes:
        print(decode(2, status) or "registered", flush=True)
        return b""

    unary = grpc.unary_unary_rpc_method_handler
    registration = {"GetInfo": unary(lambda *_: info), "NotifyRegistrationStatus": unary(registered)}
    claims = dict.fromkeys(("NodePrepareResources", "NodeUnprepareResources"), unary(accept_claims))
    handlers = [
        grpc.method_handlers_generic_handler("pluginregistration.Registration", registration),
        grpc.method_handlers_generic_handler("k8s.io.kubelet.pkg.apis.dra.v1.DRAPlugin", claims),
    ]
    server = grpc.server(ThreadPoolExecutor(2), handlers)
    server.add_insecure_port(f"unix:{socket}")
    server.start()
    signal.signal(signal.SIGTERM, lambda *_: server.stop(None))  # removes the socket, which unregisters
    server.wait_for_termination()


if __name__ == "__main__":
    serve(*sys.argv[1:])
