import { Duplex } from "node:stream";
import { setImmediate as turn } from "node:timers/promises";
import { textOf, utf8, VirtualTime } from "@quorate/base";
import { ApplicationConnection } from "./application-connection";
import type { AnswerWriter } from "./gateway-link";

const INBOX = "SUB _INBOX.a.* 7\r\n";
const put = (value: string, reply = "_INBOX.a.1"): string =>
  `PUB quorate.c.kv.put ${reply} ${value.length}\r\n${value}\r\n`;

/** The far end of a socket. */
function end() {
  let received = "";
  const unread: (() => void)[] = [];
  const state = { reads: true };
  const socket = new Duplex({
    read: () => undefined,
    write: (chunk: Buffer, _encoding, done) => {
      received += chunk.toString("latin1");
      if (state.reads) done();
      else unread.push(done);
    },
  });
  return {
    socket,
    stopReading: () => (state.reads = false),
    async readAgain() {
      state.reads = true;
      for (const done of unread.splice(0)) done();
      await turn();
    },
    async sends(text: string, pieceBytes = text.length) {
      for (let at = 0; at < text.length; at += pieceBytes) {
        socket.push(Buffer.from(text.slice(at, at + pieceBytes), "latin1"));
        await turn();
      }
    },
    /** Returns what has arrived since the last call. */
    async got() {
      await turn();
      const text = received;
      received = "";
      return text;
    },
  };
}

function connect() {
  const [client, broker, clock] = [end(), end(), new VirtualTime()];
  const calls: { value: string; headers: unknown; answer: AnswerWriter }[] = [];
  const state = { serves: true };
  const flush = jest.fn(() => Promise.resolve());
  new ApplicationConnection(
    { sharesInboxes: false },
    {
      ...{ client: client.socket, broker: broker.socket, clock, scheduler: clock },
      gateway: () => ({
        flush,
        takes: (subject) => state.serves && subject.startsWith("quorate.c.kv."),
        call: ({ payload, headers }, answer) =>
          state.serves && calls.push({ value: textOf(payload), headers, answer }) > 0,
      }),
    },
  );
  const values = (): string[] => calls.map(({ value }) => value);
  return { client, broker, clock, calls, values, flush, stopGateway: () => (state.serves = false) };
}

/** A connection whose first request has reached the gateway. */
async function inUse() {
  const connection = connect();
  await connection.client.sends(INBOX + put("first"));
  await connection.broker.sends("PONG\r\n");
  await connection.broker.got();
  return { ...connection, answer: connection.calls.pop()!.answer };
}

describe("ApplicationConnection", () => {
  it.each([1, 2, 7, 1000])("tells payloads from commands in pieces of %d bytes", async (pieceBytes) => {
    const { client, broker } = connect();
    const sent = "PUB a 17\r\nSUB _INBOX.> 1\r\n\xff\r\nHPUB a b 2 11\r\n\r\nPUB a 9\r\n\r\nPING\r\n";
    await client.sends(`${sent}sub >  1\n`, pieceBytes);
    expect(await broker.got()).toBe(`${sent}SUB not-your-inbox.> 1\r\n`);
    const delivered = 'MSG a 1 6\r\nPONG\r\n\r\nHMSG a 1 b 2 3\r\n\r\n\xff\r\nINFO {"a":1}\r\nPONG\r\n';
    await broker.sends(delivered, pieceBytes);
    expect(await client.got()).toBe(delivered);
  });

  it.each(["CONNECT {}\r\n", `SUB ${"a".repeat(4096)}`])("ends at invalid line %#", async (line) => {
    const { client, broker } = connect();
    await client.sends(`${line} PING\r\n`);
    expect([client.socket.destroyed, await broker.got()]).toEqual([true, ""]);
  });

  it.each([1, 5, 1000])(
    "gives the gateway requests in order, from pieces of %d bytes",
    async (pieceBytes) => {
      const { client, broker, calls, values } = await inUse();
      const headers = "NATS/1.0\r\nA: b\r\n\r\n";
      const withHeaders = `HPUB quorate.c.kv.put _INBOX.a.2 18 21\r\n${headers}two\r\n`;
      await client.sends(put("PING\r\n") + withHeaders + put(""), pieceBytes);
      expect(values()).toEqual(["PING\r\n", "two", ""]);
      expect(calls.map((call) => call.headers)).toEqual([undefined, { A: "b" }, undefined]);
      expect(await broker.got()).toBe("");
    },
  );

  it("lets no request overtake a subscription, and keeps the pong for that to itself", async () => {
    const { client, broker, values } = await inUse();
    await client.sends(`PING\r\nSUB quorate.c.event.> 8\r\n${put("a")}${put("b")}PING\r\n`);
    expect(await broker.got()).toBe("PING\r\nSUB quorate.c.event.> 8\r\nPING\r\n");
    await broker.sends("PONG\r\nMSG x 8 6\r\nPONG\r\n\r\n");
    expect(values()).toEqual([]);
    await broker.sends("PONG\r\n");
    expect([await broker.got(), ...values()]).toEqual(["PING\r\n", "a", "b"]);
    expect(await client.got()).toBe("PONG\r\nMSG x 8 6\r\nPONG\r\n\r\n");
  });

  it.each(["resolve", "reject"] as const)(
    "lets no request overtake one that the broker got, until the gateway's flush can %s",
    async (outcome) => {
      const { client, broker, values, flush } = await inUse();
      const flushed = Promise.withResolvers<undefined>();
      flush.mockReturnValue(flushed.promise);
      await client.sends(put("a", "_INBOX.b.1") + put("b"));
      await broker.sends("PONG\r\nPING\r\n");
      expect([await client.got(), ...values()]).toEqual(["PING\r\n"]);
      flushed[outcome](undefined);
      expect([await broker.got(), ...values()]).toEqual([`${put("a", "_INBOX.b.1")}PING\r\n`, "b"]);
    },
  );

  it("lets a request overtake the heartbeat of a watch", async () => {
    const { client, values } = await inUse();
    await client.sends(`PUB quorate.c.watch.stream.1 _INBOX.a.2 0\r\n\r\n${put("a")}`);
    expect(values()).toEqual(["a"]);
  });

  it.each([
    ["whose answer has a second subscription", `SUB _INBOX.a.1 8\r\n${put("v")}`],
    ["whose whole inbox has a second subscription", `SUB _INBOX.a.> 8\r\n${put("v")}`],
    ["for another service", "PUB quorate.c.watch.create _INBOX.a.1 1\r\nv\r\n"],
    ["without a reply subject", "PUB quorate.c.kv.put 1\r\nv\r\n"],
    ["whose answer is for another connection", put("v", "_INBOX.b.1")],
    ["whose inbox has ended", `UNSUB 7\r\n${put("v")}`],
    ["whose inbox is in a queue group", `SUB _INBOX.b.* group 8\r\n${put("v", "_INBOX.b.1")}`],
    ["with a subject beyond ASCII", put("v", "_INBOX.a.\xc3\xa4")],
    ["with a very long subject", put("v", `_INBOX.a.${"1".repeat(250)}`)],
    ["that is longer than it says", "PUB quorate.c.kv.put _INBOX.a.1 1\r\nvvv"],
    ["with more headers than bytes", "HPUB quorate.c.kv.put _INBOX.a.1 2 1\r\nv\r\n"],
    ["above 2 MiB", "PUB quorate.c.kv.put _INBOX.a.1 2097153\r\nv"],
  ])("leaves a request %s to the broker", async (_, sent) => {
    const { client, broker, values } = await inUse();
    await client.sends(sent);
    expect([await broker.got(), ...values()]).toEqual([sent]);
  });

  it("leaves a request to the broker if the gateway stops before its last byte", async () => {
    const { client, broker, stopGateway } = await inUse();
    await client.sends(put("value").slice(0, -4));
    stopGateway();
    await client.sends("ue\r\n");
    expect(await broker.got()).toBe(put("value"));
  });

  it("gives other work a turn during a flood", async () => {
    const { client, clock, calls } = await inUse();
    await client.sends(put("v").repeat(300));
    expect(calls).toHaveLength(255);
    clock.advance(0);
    await turn();
    expect(calls).toHaveLength(300);
  });

  it("tells the broker once a second that a busy client lives", async () => {
    const { client, broker, clock } = await inUse();
    clock.advance(1000);
    await client.sends(put("a") + put("b"));
    expect(await broker.got()).toBe("PONG\r\n");
  });

  it("writes answers as the broker would", async () => {
    const { client, answer } = await inUse();
    expect([answer(utf8("ok")), answer(utf8("!"), "more", { A: "ä" })]).toEqual([true, true]);
    expect(await client.got()).toBe(
      "MSG _INBOX.a.1 7 2\r\nok\r\nHMSG _INBOX.a.1 7 more 19 20\r\nNATS/1.0\r\nA: \xc3\xa4\r\n\r\n!\r\n",
    );
  });

  it("writes no answer into the middle of a message, or for an inbox that has ended", async () => {
    const { client, broker, answer } = await inUse();
    await broker.sends("MSG x 8 2\r\na");
    expect(answer(utf8("ok"))).toBe(false);
    await broker.sends("b\r\nPI");
    expect(answer(utf8("ok"))).toBe(true);
    await broker.sends("NG\r\n");
    expect(await client.got()).toBe("MSG x 8 2\r\nab\r\nMSG _INBOX.a.1 7 2\r\nok\r\nPING\r\n");
    await client.sends("UNSUB 7\r\n");
    expect(answer(utf8("ok"))).toBe(false);
  });

  it("keeps little for a client that doesn't read, and goes on when it does", async () => {
    const { client, broker, answer } = await inUse();
    client.stopReading();
    const taken = Array.from({ length: 4 }, () => answer(Buffer.alloc(100_000)));
    expect(taken).toEqual([true, true, false, false]);
    await broker.sends("PING\r\nPING\r\n", 6);
    expect(broker.socket.readableLength).toBe(6);
    await client.readAgain();
    expect((await client.got()).slice(-12)).toBe("PING\r\nPING\r\n");
  });
});
