"""Serve a simulated engine on loopback. The real engine's other flags are there for Noctaya to read."""

import argparse
import asyncio
import json

from .profiles import Profile
from .server import Engine


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("profile", type=json.loads, help="the fields of a Profile, as JSON")
    parser.add_argument("--served-model-name", required=True)
    parser.add_argument("--port", type=int, required=True)
    options, _ = parser.parse_known_args()
    server = await Engine(Profile(**options.profile), options.served_model_name).listen(options.port)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
