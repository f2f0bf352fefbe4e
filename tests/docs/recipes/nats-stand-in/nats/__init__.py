"""The few calls of nats-py that the recipes use, for machines where that package can't be installed."""

import asyncio
import json
import uuid
from urllib.parse import urlparse

from .errors import NoRespondersError, TimeoutError

RECONNECT_SECONDS = 0.2


class Message:
    def __init__(self, data, headers):
        self.data, self.headers = data, headers


class Subscription:
    def __init__(self, client, number, subject):
        self.client, self.number, self.subject = client, number, subject
        self.queue = asyncio.Queue()

    async def next_msg(self, timeout=1.0):
        try:
            return await asyncio.wait_for(self.queue.get(), timeout)
        except asyncio.TimeoutError:
            raise TimeoutError from None

    async def unsubscribe(self):
        self.client.subscriptions.pop(self.number, None)
        self.client.send(f"UNSUB {self.number}\r\n".encode())


class Client:
    def __init__(self, url):
        self.url = urlparse(url)
        self.subscriptions = {}
        self.last = 0
        self.writer = None

    async def open(self):
        reader, self.writer = await asyncio.open_connection(self.url.hostname, self.url.port)
        await reader.readline()  # INFO
        options = {"verbose": False, "pedantic": False, "headers": True, "no_responders": True, "lang": "python"}
        self.send(f"CONNECT {json.dumps(options)}\r\n".encode())
        for number, subscription in self.subscriptions.items():
            self.send(f"SUB {subscription.subject} {number}\r\n".encode())
        return reader

    async def open_patiently(self):
        while True:
            try:
                return await self.open()
            except OSError:
                self.writer = None
                await asyncio.sleep(RECONNECT_SECONDS)

    async def run(self, reader):
        while True:
            try:
                await self.read(reader)
            except (OSError, asyncio.IncompleteReadError):
                pass
            self.writer = None
            reader = await self.open_patiently()

    async def read(self, reader):
        while True:
            line = await reader.readline()
            if not line:
                return
            verb, *words = line.decode().split()
            if verb == "PING":
                self.send(b"PONG\r\n")
            if verb not in ("MSG", "HMSG"):
                continue
            total = int(words[-1])
            head = int(words[-2]) if verb == "HMSG" else 0
            payload = await reader.readexactly(total + 2)
            subscription = self.subscriptions.get(int(words[1]))
            if subscription is not None:
                subscription.queue.put_nowait(Message(payload[head:total], headers_of(payload[:head])))

    def send(self, data):
        if self.writer is not None:
            self.writer.write(data)

    def new_inbox(self):
        return f"_INBOX.{uuid.uuid4().hex}"

    async def subscribe(self, subject):
        self.last += 1
        self.subscriptions[self.last] = Subscription(self, self.last, subject)
        self.send(f"SUB {subject} {self.last}\r\n".encode())
        return self.subscriptions[self.last]

    async def publish(self, subject, payload=b"", reply="", headers=None):
        lines = "".join(f"{name}: {value}\r\n" for name, value in (headers or {}).items())
        head = f"NATS/1.0\r\n{lines}\r\n".encode()
        sizes = f"{len(head)} {len(head) + len(payload)}"
        self.send(f"HPUB {subject} {reply} {sizes}\r\n".encode() + head + payload + b"\r\n")

    async def request(self, subject, payload=b"", timeout=0.5, headers=None):
        inbox = self.new_inbox()
        answers = await self.subscribe(inbox)
        try:
            await self.publish(subject, payload, inbox, headers)
            answer = await answers.next_msg(timeout)
        finally:
            await answers.unsubscribe()
        if (answer.headers or {}).get("Status") == "503":
            raise NoRespondersError
        return answer


def headers_of(head):
    if not head:
        return None
    first, *lines = head.decode().strip().split("\r\n")
    status = first.split()[1:2]
    headers = {"Status": status[0]} if status else {}
    return headers | dict(line.split(": ", 1) for line in lines)


async def connect(servers, max_reconnect_attempts=60):
    client = Client(servers)
    reader = await client.open_patiently()
    client.task = asyncio.create_task(client.run(reader))
    return client
