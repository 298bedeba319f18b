"""Stands in for a Gateway with a TLS listener in the mode Passthrough.

usage: gateway.py ADDRESS PORT KUBECTL_COMMAND...

Reads the TLSRoutes once. Each connection goes to the Service of the route whose hostname is in the ClientHello.
"""

import asyncio
import json
import subprocess
import sys

address, port, *kubectl = sys.argv[1:]


def get(*arguments):
    return json.loads(subprocess.check_output([*kubectl, "get", *arguments, "-o", "json"]))


backends = {}
for route in get("tlsroutes")["items"]:
    backend = route["spec"]["rules"][0]["backendRefs"][0]
    for hostname in route["spec"]["hostnames"]:
        backends[hostname.encode()] = get("service", backend["name"])["spec"]["clusterIP"], backend["port"]


async def copy(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
        await writer.drain()
    writer.close()


async def forward(client_reader, client_writer):
    # The last two bytes of a record's header are its length (RFC 8446, section 5.1).
    header = await client_reader.readexactly(5)
    hello = await client_reader.readexactly(int.from_bytes(header[3:], "big"))
    hostname = next(name for name in backends if name in hello)
    print("connection to", hostname.decode(), flush=True)
    reader, writer = await asyncio.open_connection(*backends[hostname])
    writer.write(header + hello)
    await asyncio.gather(copy(client_reader, writer), copy(reader, client_writer))


async def main():
    await (await asyncio.start_server(forward, address, int(port))).serve_forever()


asyncio.run(main())
