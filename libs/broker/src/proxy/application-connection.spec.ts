import { Duplex } from "node:stream";
import { setImmediate as turn } from "node:timers/promises";
import { decodeUtf8, utf8, VirtualTime } from "@quorate/base";
import { IncompleteRequests, LargeRequests, NO_PRESSURE } from "@quorate/memory";
import { ApplicationConnection } from "./application-connection";
import type { ResponseWriter } from "./gateway-link";
import { UnreadMessages } from "./unread-messages";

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

/** What the connections of one entrance share. */
function entrance({ hasTurns = false, isShort = false } = {}) {
  const clock = new VirtualTime();
  return {
    clock,
    incomplete: new IncompleteRequests({ bytesMax: hasTurns ? Infinity : 250_000, timeoutMs: 30_000 }, clock),
    largeRequests: hasTurns ? new LargeRequests(100_000, clock) : undefined,
    unread: new UnreadMessages(500_000, { ...NO_PRESSURE, isUnderPressure: isShort }, clock, () => undefined),
    onBug: jest.fn(),
  };
}

function connect(shared = entrance(), hasSecret = false, inboxPrefix = hasSecret ? undefined : "") {
  const [client, broker, { clock }] = [end(), end(), shared];
  const calls: { value: string; headers: unknown; respond: ResponseWriter }[] = [];
  const state = { serves: true };
  const flush = jest.fn(() => Promise.resolve());
  new ApplicationConnection(
    { hasSecret, inboxPrefix, sharesInboxes: false, address: "10.0.0.1:1", payloadBytesMax: 3_000_000 },
    {
      ...shared,
      ...{ client: client.socket, broker: broker.socket, clock, scheduler: clock },
      gateway: () => ({
        flush,
        accepts: (subject) => state.serves && subject.startsWith("quorate.c.kv."),
        call: ({ payload, headers }, respond) =>
          state.serves && calls.push({ value: decodeUtf8(payload), headers, respond }) > 0,
      }),
    },
  );
  const values = (): string[] => calls.map(({ value }) => value);
  return { client, broker, clock, calls, values, flush, stopGateway: () => (state.serves = false) };
}

/** A connection whose first request has reached the gateway. */
async function inUse(shared = entrance(), hasSecret = false) {
  const connection = connect(shared, hasSecret, "");
  await connection.client.sends(INBOX + put("first"));
  await connection.broker.sends("PONG\r\n");
  await connection.broker.got();
  return { ...connection, respond: connection.calls.pop()!.respond };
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

  it.each(["SUB _INBOX.a.1 1", "SUB _INBOX.a.* group 1"])(
    "leaves a response to the broker if an earlier %s gets it too",
    async (earlier) => {
      const { client, broker } = connect();
      const sent = `${earlier}\r\n${INBOX}${put("first")}`;
      await client.sends(sent);
      expect(await broker.got()).toBe(sent);
    },
  );

  describe("for an application with a secret", () => {
    async function asking() {
      const connection = connect(entrance(), true, "_INBOX.a.");
      await connection.client.sends(`SUB _INBOX.ab.* 8\r\n${INBOX}${put("first")}`);
      return connection;
    }

    it("leaves the response to the broker, which knows the user's other connections", async () => {
      const { client, broker, calls } = await asking();
      await broker.sends("PONG\r\n");
      expect([calls[0]!.respond(Buffer.from("done")), await client.got()]).toEqual([false, ""]);
    });

    it("gives the gateway nothing if the broker refuses the login", async () => {
      const { broker, values } = await asking();
      await broker.sends("PING\r\nINFO {}\r\n-ERR 'Authorization Violation'\r\n");
      expect(values()).toEqual([]);
    });

    it.each([
      ["for the inbox of another user", put("second", "_INBOX.ab.1")],
      [
        "after a second login",
        `CONNECT {}\r\nSUB _INBOX.a.b.* 9\r\n${put("second")}${put("third", "_INBOX.a.b.1")}`,
      ],
    ])("leaves a request %s to the broker", async (_, sent) => {
      const { client, broker, values } = await asking();
      await broker.sends("PONG\r\n");
      await broker.got();
      await client.sends(sent);
      expect([await broker.got(), ...values()]).toEqual([sent, "first"]);
    });

    it("gives the gateway nothing more once the broker has ended the connection", async () => {
      const { client, broker, values } = await asking();
      await broker.sends("PONG\r\n");
      await client.sends(put("second").slice(0, -2));
      broker.socket.destroy();
      await turn();
      await client.sends(`\r\n${put("third")}`);
      expect(values()).toEqual(["first"]);
    });
  });

  it("leaves all that another user with a secret sends to the broker", async () => {
    const { client, broker, values } = connect(entrance(), true);
    const unusual = `SUB > 1\r\nCONNECT {}\r\nSUB ${"a".repeat(4096)} 2\r\n`;
    const sent = INBOX + put("a") + put("b", "quorate.c.inbox.app.1") + unusual;
    await client.sends(sent);
    expect([await broker.got(), ...values()]).toEqual([sent]);
  });

  it.each([true, false])(
    "disconnects a stalled client before one with a new, larger backlog (secrets: %s)",
    async (hasSecret) => {
      const shared = entrance({ isShort: true });
      const [stalled, slow] = [connect(shared, hasSecret), connect(shared, hasSecret)];
      const message = (bytes: number): string => `MSG a 1 ${bytes}\r\n${"v".repeat(bytes)}\r\n`;
      for (const { client, broker } of [stalled, slow]) {
        client.stopReading();
        await broker.sends(message(200_000));
      }
      shared.clock.advance(5000);
      await slow.client.readAgain();
      slow.client.stopReading();
      await slow.broker.sends(message(400_000));
      expect([stalled, slow].map(({ client }) => client.socket.destroyed)).toEqual([true, false]);
    },
  );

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

  it.each([
    ["a minute", 60, 0],
    ["ten minutes while a large message waits for it", 600, 100_000],
  ])("answers the broker's pings for a silent client for %s", async (_time, seconds, bytes) => {
    const shared = entrance();
    const { client, broker } = connect(shared);
    if (bytes > 0) client.stopReading();
    await broker.sends(`MSG a 1 ${bytes}\r\n${"v".repeat(bytes)}\r\n`);
    const responses: string[] = [];
    for (let second = 0; second < 700; second += 2) {
      await broker.sends("PING\r\n");
      responses.push(await broker.got());
      shared.clock.advance(2000);
    }
    expect([responses.lastIndexOf("PONG\r\n"), responses.indexOf("")]).toEqual([
      seconds / 2 - 1,
      seconds / 2,
    ]);
  });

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
      expect([await broker.got(), ...values()]).toEqual([`${put("a", "_INBOX.b.1")}PING\r\nPONG\r\n`, "b"]);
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
    ["that is too large for it", "PUB quorate.c.kv.put _INBOX.a.1 3000001\r\nv"],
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
    const { client, respond } = await inUse();
    expect([respond(utf8("ok")), respond(utf8("!"), "more", { A: "ä" })]).toEqual([true, true]);
    expect(await client.got()).toBe(
      "MSG _INBOX.a.1 7 2\r\nok\r\nHMSG _INBOX.a.1 7 more 19 20\r\nNATS/1.0\r\nA: \xc3\xa4\r\n\r\n!\r\n",
    );
  });

  it("writes no response into the middle of a message, or for an inbox that has ended", async () => {
    const { client, broker, respond } = await inUse();
    await broker.sends("MSG x 8 2\r\na");
    expect(respond(utf8("ok"))).toBe(false);
    await broker.sends("b\r\nPI");
    expect(respond(utf8("ok"))).toBe(true);
    await broker.sends("NG\r\n");
    expect(await client.got()).toBe("MSG x 8 2\r\nab\r\nMSG _INBOX.a.1 7 2\r\nok\r\nPING\r\n");
    await client.sends("UNSUB 7\r\n");
    expect(respond(utf8("ok"))).toBe(false);
  });

  it("leaves answers to the broker while a client doesn't read, and goes on when it does", async () => {
    const { client, broker, respond } = await inUse();
    client.stopReading();
    const taken = Array.from({ length: 4 }, () => respond(Buffer.alloc(100_000)));
    expect(taken).toEqual([true, true, false, false]);
    await broker.sends("PING\r\nPING\r\n", 6);
    await client.readAgain();
    expect((await client.got()).slice(-12)).toBe("PING\r\nPING\r\n");
  });

  it("tells how much waits for the client that gets a response", async () => {
    const shared = entrance();
    const { client, respond } = await inUse(shared);
    client.stopReading();
    respond(Buffer.alloc(100_000));
    expect(shared.unread.bytesFor("_INBOX.a.2")).toBeGreaterThan(100_000);
    expect(shared.unread.bytesFor("_INBOX.b.2")).toBe(0);
    await client.readAgain();
    expect(shared.unread.bytesFor("_INBOX.a.2")).toBe(0);
  });

  it.each([
    [false, [200_000, 600_000, 400_000], [false, true, false]],
    [true, [100_000, 300_000, 200_000], [false, true, false]],
  ])(
    "disconnects whom it must, if memory is short (%s) and %j bytes are unread",
    async (isShort, sizes, ended) => {
      const shared = entrance({ isShort });
      const connections = sizes.map(() => connect(shared));
      for (const [at, { client, broker }] of connections.entries()) {
        client.stopReading();
        await broker.sends(`MSG a 1 ${sizes[at]}\r\n${"v".repeat(sizes[at]!)}\r\n`, 65_536);
      }
      expect(connections.map(({ client }) => client.socket.destroyed)).toEqual(ended);
    },
  );

  describe("with large messages that arrive slowly", () => {
    const value = "v".repeat(100_000);
    const [most, rest] = [put(value).slice(0, -10), put(value).slice(-10)];
    const REFUSAL = /^HMSG _INBOX\.a\.1 7 .*etcdserver: too many requests/s;

    it.each([true, false])(
      "refuses the oldest request beyond the limit for all, and its client may go on (secret: %s)",
      async (hasSecret) => {
        const shared = entrance();
        const all = [await inUse(shared, hasSecret), await inUse(shared), await inUse(shared)] as const;
        for (const { client } of all) await client.sends(most);
        for (const { client } of all) await client.sends(rest + put("next"));
        expect(all.map(({ values }) => values())).toEqual([["next"], [value, "next"], [value, "next"]]);
        expect(await all[0].client.got()).toMatch(REFUSAL);
      },
    );

    it("gives the broker no part of a message, and disconnects a client that it can't answer", async () => {
      const { client, broker } = connect();
      await client.sends(`PUB a 300000\r\n${value}${value}`);
      expect(await broker.got()).toBe("");
      await client.sends(value);
      expect([await client.got(), client.socket.destroyed]).toEqual([
        "-ERR 'etcdserver: too many requests'\r\n",
        true,
      ]);
    });

    it("keeps the broker from ending a client that sends, and ends one that has stopped", async () => {
      const { client, broker, clock } = await inUse();
      clock.advance(1000);
      await client.sends(most);
      expect(await broker.got()).toBe("PONG\r\n");
      clock.advance(30_000);
      expect([await client.got(), client.socket.destroyed]).toEqual([
        expect.stringContaining("in time"),
        true,
      ]);
    });

    it("reads those above 1 MiB in turn, and answers the broker's pings for a client that waits", async () => {
      const shared = entrance({ hasTurns: true });
      const [first, second, third] = [await inUse(shared), await inUse(shared), await inUse(shared)];
      const large = put("v".repeat(1_100_000));
      await first.client.sends(large.slice(0, -10));
      await second.client.sends(large);
      await third.client.sends(put("v".repeat(600_000)));
      await second.broker.sends("PING\r\n");
      const counts = (): number[] => [first, second, third].map(({ calls }) => calls.length);
      expect([await second.broker.got(), counts()]).toEqual(["PONG\r\n", [0, 0, 1]]);
      await first.client.sends(large.slice(-10));
      expect(counts()).toEqual([1, 1, 1]);
    });
  });

  it("doesn't keep unread messages for long after the broker has ended the connection", async () => {
    const { client, broker, clock } = connect();
    client.stopReading();
    await broker.sends("MSG a 1 1\r\nv\r\n");
    broker.socket.destroy();
    await turn();
    expect([9000, 1000].map((ms) => (clock.advance(ms), client.socket.destroyed))).toEqual([false, true]);
  });

  it("ends only the connection whose request has met a bug", async () => {
    const shared = entrance();
    const { client, calls } = await inUse(shared);
    const bug = new Error("bug");
    calls.push = () => {
      throw bug;
    };
    await client.sends(put("v"));
    expect([client.socket.destroyed, shared.onBug.mock.calls]).toEqual([true, [[bug]]]);
  });
});
