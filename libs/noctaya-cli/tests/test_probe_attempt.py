"""One attempt of each kind of probe, on real sockets and processes."""

import asyncio
import sys
from collections.abc import AsyncIterator

import grpc
import psutil
import pytest
from grpc_health.v1 import _async as health
from grpc_health.v1 import health_pb2, health_pb2_grpc
from noctaya_cli.local.plan.ports import LOOPBACK
from noctaya_cli.local.plan.probes import Exec, GrpcHealth, HttpGet, Probe, TcpSocket
from noctaya_cli.local.replicas.probing import ProbeClient, ProbeFailed
from noctaya_kit import closed_port
from noctaya_kit.listener import stream_server


@pytest.fixture
async def client() -> AsyncIterator[ProbeClient]:
    probing = ProbeClient()
    yield probing
    await probing.close()


@pytest.fixture
async def server() -> AsyncIterator[int]:
    """An HTTP server whose status is the path; `/slow` never answers, `/head` gives the header x back."""

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        head = (await reader.readuntil(b"\r\n\r\n")).decode()
        path = head.split()[1]
        if path == "/slow":
            await reader.read()
        elif path == "/head":
            status = "200" if "x: y" in head else "400"
            writer.write(f"HTTP/1.1 {status} OK\r\ncontent-length: 0\r\n\r\n".encode())
        elif path == "/health_generate":
            writer.write(b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n")
        else:
            writer.write(f"HTTP/1.1 {path[1:]} OK\r\nlocation: /500\r\ncontent-length: 0\r\n\r\n".encode())

    async with stream_server(serve) as port:
        yield port


@pytest.mark.parametrize("path", ["/200", "/204", "/302", "399"])
async def test_statuses_from_200_to_399_are_success(client: ProbeClient, server: int, path: str) -> None:
    await client(Probe(HttpGet(path), timeout=30), port=server, env={})


@pytest.mark.parametrize("path", ["/400", "/404", "/500", "/503"])
async def test_other_statuses_are_failures_that_name_it(client: ProbeClient, server: int, path: str) -> None:
    with pytest.raises(ProbeFailed, match=f"status {path[1:]}") as failed:
        await client(Probe(HttpGet(path), timeout=30), port=server, env={})
    assert failed.value.status == int(path[1:])


async def test_an_older_vllm_passes_the_probe_of_the_examples(client: ProbeClient, server: int) -> None:
    await client(Probe(HttpGet("/health_generate"), timeout=30), port=server, env={})


async def test_headers_are_sent(client: ProbeClient, server: int) -> None:
    await client(Probe(HttpGet("/head", headers=(("x", "y"),)), timeout=30), port=server, env={})


async def test_an_answer_that_does_not_come_in_time_is_a_failure(client: ProbeClient, server: int) -> None:
    with pytest.raises(ProbeFailed, match=r"no answer within 0\.1 s"):
        await client(Probe(HttpGet("/slow"), timeout=0.1), port=server, env={})


@pytest.mark.parametrize("action", [HttpGet("/200"), TcpSocket(), GrpcHealth()], ids=["http", "tcp", "grpc"])
async def test_a_port_nobody_listens_on_is_a_failure(
    client: ProbeClient, action: HttpGet | TcpSocket | GrpcHealth
) -> None:
    with closed_port() as port, pytest.raises(ProbeFailed):
        await client(Probe(action, timeout=60), port=port, env={})


async def test_an_accepted_connection_is_enough_for_tcp(client: ProbeClient, server: int) -> None:
    await client(Probe(TcpSocket(), timeout=30), port=server, env={})
    with closed_port() as port:
        await client(Probe(TcpSocket(port=server), timeout=30), port=port, env={})


async def test_grpc_health_must_say_serving(client: ProbeClient) -> None:
    server = grpc.aio.server()
    servicer = health.HealthServicer()
    health_pb2_grpc.add_HealthServicer_to_server(servicer, server)
    port = server.add_insecure_port(f"{LOOPBACK}:0")
    await server.start()
    probe = Probe(GrpcHealth(), timeout=60)
    await client(probe, port=port, env={})
    await servicer.set("", health_pb2.HealthCheckResponse.NOT_SERVING)
    with pytest.raises(ProbeFailed, match="status 2"):
        await client(probe, port=port, env={})
    await server.stop(None)


async def test_exec_succeeds_with_exit_code_0_in_the_containers_environment(client: ProbeClient) -> None:
    check = "import os, sys; sys.exit(int(os.environ['CODE']))"
    probe = Probe(Exec((sys.executable, "-I", "-S", "-c", check)), timeout=60)
    await client(probe, port=1, env={"CODE": "0"})
    with pytest.raises(ProbeFailed, match="exit code 4"):
        await client(probe, port=1, env={"CODE": "4"})


async def test_a_program_that_is_not_there_is_a_failure(client: ProbeClient) -> None:
    with pytest.raises(ProbeFailed, match="no-such-program: No such file"):
        await client(Probe(Exec(("no-such-program",))), port=1, env={})


async def test_an_exec_that_hangs_is_killed(client: ProbeClient) -> None:
    before = set(psutil.Process().children())
    with pytest.raises(ProbeFailed, match=r"no answer within 0\.3 s"):
        await client(Probe(Exec(("sleep", "600")), timeout=0.3), port=1, env={})
    assert set(psutil.Process().children()) <= before
