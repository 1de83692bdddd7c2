"""Speaks HL7 over MLLP with python-hl7.

send HOST:PORT FILE...  sends each file as it is, and prints one line of JSON about each answer.
                        It awaits no answer to a file that is named as unanswered:FILE.
receive                 prints its address, then one line for each message, which it accepts.
"""

import asyncio
import json
import sys

import hl7
from hl7.client import CR, EB, SB, MLLPClient
from hl7.mllp import start_hl7_server


def field(message, segment, number):
    try:
        return str(message.segment(segment)[number])
    except (KeyError, IndexError):
        return ""


def send(address, *files):
    host, port = address.rsplit(":", 1)
    with MLLPClient(host, int(port)) as client:
        client.socket.settimeout(30)
        for name in files:
            with open(name.removeprefix("unanswered:"), "rb") as file:
                if name.startswith("unanswered:"):
                    client.socket.sendall(SB + file.read() + EB + CR)
                    print("{}")
                    continue
                frame = client.send_message(file.read())
            ack = hl7.parse(frame.strip(b"\x0b\x1c\r").decode("latin-1"))
            print(json.dumps({
                "type": field(ack, "MSH", 9),
                "code": field(ack, "MSA", 1),
                "control": field(ack, "MSA", 2),
                "error": str(ack.segment("ERR")) if field(ack, "ERR", 0) else "",
            }))


async def accept(reader, writer):
    try:
        while True:
            message = await reader.readmessage()
            fields = [("MSH", 9), ("PID", 3), ("ORC", 2), ("ORC", 5), ("OBR", 18), ("ZDS", 1)]
            print("got", *(field(message, *place) for place in fields), flush=True)
            writer.writemessage(message.create_ack())
            await writer.drain()
    except asyncio.IncompleteReadError:
        writer.close()


async def receive():
    async with await start_hl7_server(accept, host="127.0.0.1", port=0, encoding="utf-8") as server:
        print("127.0.0.1:%d" % server.sockets[0].getsockname()[1], flush=True)
        await server.serve_forever()


if sys.argv[1] == "send":
    send(*sys.argv[2:])
else:
    asyncio.run(receive())
