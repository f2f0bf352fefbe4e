import { parseGuardedCommand } from "./inbox-guard";

/** Returns the words that the broker gets. */
function passed(line: string, sharesInboxes = false): string | undefined {
  const command = parseGuardedCommand(line, { sharesInboxes });
  return command && [command.verb, ...command.args].join(" ");
}

describe("parseGuardedCommand", () => {
  it.each([
    "SUB _INBOX.name 1",
    "SUB _INBOX.name.*.* 1",
    "SUB _INBOX.name.> group 1",
    "SUB quorate.c.inbox.anonymous.name.> 1",
    "SUB quorate.c.event.> 1",
    "SUB orders.* 1",
    "UNSUB 1 5",
    "PUB quorate.c.kv.range _INBOX.name.1 0",
    "PUB quorate.c.kv.range quorate.c.inbox.anonymous.name.r.0 0",
  ])("passes %j", (line) => {
    expect(passed(`${line}\r\n`)).toBe(line);
  });

  it.each([
    ...[">", "*.>", "*.*.*.*", "*.name", "_INBOX.>", "_INBOX.*", "_INBOX.*.r.0", "_INBOX.> group"],
    ...["quorate.>", "quorate.*.auth.authenticate", "quorate.c.*.authenticate", "q.*.raft.1.2"],
    ...["quorate.c.inbox.>", "quorate.c.inbox.*.name", "quorate.c.inbox.anonymous.*.r.*"],
  ])("has the broker refuse a subscription to %s", (subject) => {
    expect(passed(`SUB ${subject} 1\r\n`)).toBe(`SUB not-your-inbox.${subject} 1`);
  });

  it.each(["sub _INBOX.> 1\r\n", "SUB\t_INBOX.>\t 1\n", " SUB _INBOX.>\r1\r\n"])(
    "reads %j as the same subscription",
    (line) => expect(passed(line)).toBe("SUB not-your-inbox._INBOX.> 1"),
  );

  it.each(["q.c.raft.1.2", "q.c.inbox.U1.x.r.0", "quorate.c.inbox.U1.x.r.0", "quorate.c.event.put.a"])(
    "has the broker refuse a request whose response would go to %s",
    (reply) => {
      expect(passed(`PUB $SRV.PING ${reply} 0\r\n`)).toMatch(/^PUB not-your-inbox\./);
      expect(passed(`HPUB $SRV.PING ${reply} 2 2\r\n`)).toMatch(/^HPUB not-your-inbox\./);
    },
  );

  it.each(["CONNECT {}", "RS+ $G >", "PUB a -1", "PUB a 1e3", "PUB a b c 1", "SUB a", "HPUB a x 1"])(
    "takes %j for no command",
    (line) => {
      expect(passed(`${line}\r\n`)).toBeUndefined();
    },
  );

  it("shares only _INBOX, if the operator wants that", () => {
    expect(passed("SUB _INBOX.> 1\r\n", true)).toBe("SUB _INBOX.> 1");
    expect(passed("SUB quorate.c.inbox.anonymous.> 2\r\n", true)).toBe(
      "SUB not-your-inbox.quorate.c.inbox.anonymous.> 2",
    );
  });
});
