import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { InboxGuard } from "./inbox-guard";

/** Returns what the broker gets, if the client's bytes arrive in pieces of this size. */
async function passed(sent: string, pieceBytes = sent.length, sharesInboxes = false): Promise<string> {
  const bytes = Buffer.from(sent, "latin1");
  const pieces = Array.from({ length: Math.ceil(bytes.length / pieceBytes) }, (_, at) =>
    bytes.subarray(at * pieceBytes, (at + 1) * pieceBytes),
  );
  return (await buffer(Readable.from(pieces).pipe(new InboxGuard({ sharesInboxes })))).toString("latin1");
}

describe("InboxGuard", () => {
  it.each([
    "SUB _INBOX.name 1",
    "SUB _INBOX.name.*.* 1",
    "SUB _INBOX.name.> group 1",
    "SUB quorate.c.inbox.anonymous.name.> 1",
    "SUB quorate.c.event.> 1",
    "SUB orders.* 1",
    "UNSUB 1 5",
    "PUB quorate.c.kv.range _INBOX.name.1 0\r\n",
    "PUB quorate.c.kv.range quorate.c.inbox.anonymous.name.r.0 0\r\n",
  ])("passes %j", async (line) => {
    expect(await passed(`${line}\r\n`)).toBe(`${line}\r\n`);
  });

  it.each([
    ...[">", "*.>", "*.*.*.*", "*.name", "_INBOX.>", "_INBOX.*", "_INBOX.*.r.0", "_INBOX.> group"],
    ...["quorate.>", "quorate.*.auth.authenticate", "quorate.c.*.authenticate", "q.*.raft.1.2"],
    ...["quorate.c.inbox.>", "quorate.c.inbox.*.name", "quorate.c.inbox.anonymous.*.r.*"],
  ])("has the broker refuse a subscription to %s", async (subject) => {
    expect(await passed(`SUB ${subject} 1\r\n`)).toBe(`SUB not-your-inbox.${subject} 1\r\n`);
  });

  it.each(["sub _INBOX.> 1\r\n", "SUB\t_INBOX.>\t 1\n", " SUB _INBOX.>\r1\r\n"])(
    "reads %j as the same subscription",
    async (line) => expect(await passed(line, 1)).toBe("SUB not-your-inbox._INBOX.> 1\r\n"),
  );

  it.each(["q.c.raft.1.2", "q.c.inbox.U1.x.r.0", "quorate.c.inbox.U1.x.r.0", "quorate.c.event.put.a"])(
    "has the broker refuse a request whose answer would go to %s",
    async (reply) => {
      expect(await passed(`PUB $SRV.PING ${reply} 0\r\n\r\n`)).toMatch(/^PUB not-your-inbox\./);
      expect(await passed(`HPUB $SRV.PING ${reply} 2 2\r\n\r\n\r\n`)).toMatch(/^HPUB not-your-inbox\./);
    },
  );

  it.each([1, 2, 7, 1000])("tells payloads from commands in pieces of %d bytes", async (pieceBytes) => {
    const messages = "PUB a 17\r\nSUB _INBOX.> 1\r\n\xff\r\nHPUB a b 2 11\r\n\r\nPUB a 9\r\n\r\nPING\r\n";
    expect(await passed(`${messages}SUB > 1\r\n`, pieceBytes)).toBe(`${messages}SUB not-your-inbox.> 1\r\n`);
  });

  it.each([
    "CONNECT {}",
    "RS+ $G >",
    "PUB a -1",
    "PUB a 1e3",
    "PUB a b c 1",
    "SUB a",
    `SUB ${"a".repeat(4096)} 1`,
  ])("ends the connection at invalid line %#", async (line) => {
    const guard = new InboxGuard({ sharesInboxes: false });
    await expect(buffer(guard.end(`${line}\r\n`))).rejects.toMatchObject({ code: "nats-protocol" });
  });

  it("shares only _INBOX, if the operator wants that", async () => {
    expect(await passed("SUB _INBOX.> 1\r\nSUB quorate.c.inbox.anonymous.> 2\r\n", 5, true)).toBe(
      "SUB _INBOX.> 1\r\nSUB not-your-inbox.quorate.c.inbox.anonymous.> 2\r\n",
    );
  });
});
