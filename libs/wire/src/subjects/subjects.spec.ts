import { utf8 } from "@quorate/base";
import { ClusterNameError, EVENT_SUBJECT_CHARACTERS_MAX, parseClusterName } from "@quorate/protocol";
import { respondingMember, isAllowedReplySubject, isWatchStream, senderOf, Subjects } from "./subjects";

describe("parseClusterName", () => {
  it.each(["a", "Prod_eu-1", "x".repeat(64)])("takes %s", (name) => {
    expect(parseClusterName(name)).toBe(name);
  });

  it.each(["", "a.b", "a*", ">", "a b", "ä", "x".repeat(65), "a\n"])("refuses %j", (name) => {
    expect(() => parseClusterName(name)).toThrow(ClusterNameError);
  });
});

describe("Subjects", () => {
  const subjects = new Subjects(parseClusterName("prod"));

  it("builds the subjects that nodes, gateways and clients subscribe to", () => {
    expect([
      subjects.raft(0xan, 0xb0n),
      subjects.raftFromAny(0xb0n),
      subjects.snapshot(1n, 2n),
      subjects.snapshotFromAny(2n),
      subjects.claim(0xffff_ffff_ffff_ffffn),
      subjects.bootstrap(0xan),
      subjects.node(0xan, "propose"),
      subjects.feed(0xan),
      subjects.leader,
      subjects.api("kv", "range"),
      subjects.anyEvent,
    ]).toEqual([
      "q.prod.raft.a.b0",
      "q.prod.raft.*.b0",
      "q.prod.snap.1.2",
      "q.prod.snap.*.2",
      "q.prod.claim.ffffffffffffffff",
      "q.prod.founding.a",
      "q.prod.node.a.propose",
      "q.prod.feed.a",
      "q.prod.leader",
      "quorate.prod.kv.range",
      "quorate.prod.event.>",
    ]);
  });

  it.each([
    ["jobs/7", "jobs.7"],
    ["/jobs/7", "%.jobs.7"],
    ["a//b/", "a.%.b.%"],
    ["", "%"],
    ["%", "%25"],
    ["a.b *>", "a%2eb%20%2a%3e"],
    ["ä", "%c3%a4"],
  ])("turns the key %j into the tokens %s", (key, tokens) => {
    expect(subjects.event("put", utf8(key))).toBe(`quorate.prod.event.put.${tokens}`);
  });

  it("has no event subject for a key that is too long for a protocol line", () => {
    const room = EVENT_SUBJECT_CHARACTERS_MAX - "quorate.prod.event.delete.".length;
    expect(subjects.event("delete", new Uint8Array(room).fill(0x61))).toHaveLength(
      EVENT_SUBJECT_CHARACTERS_MAX,
    );
    expect(subjects.event("delete", new Uint8Array(room + 1).fill(0x61))).toBeUndefined();
    expect(subjects.event("delete", new Uint8Array(room).fill(0x20))).toBeUndefined();
  });
});

describe("senderOf", () => {
  const subjects = new Subjects(parseClusterName("prod"));

  it("returns the member that the broker allowed to publish there", () => {
    expect(senderOf(subjects.raft(0xabcn, 1n))).toBe(0xabcn);
    expect(senderOf(subjects.snapshot(0xabcn, 1n))).toBe(0xabcn);
  });

  it.each([
    "",
    "q.prod.feed.a",
    "q.prod.raft.a",
    "q.prod.raft.a.b.c",
    "q.prod.raft.xyz.b",
    "x.prod.raft.a.b",
  ])("returns nothing for %j", (subject) => {
    expect(senderOf(subject)).toBeUndefined();
  });
});

describe("isAllowedReplySubject", () => {
  const subjects = new Subjects(parseClusterName("prod"));

  it.each([`${subjects.inbox("U1")}.x.r.0`, `${subjects.nodeInbox("U1")}.x.r.0`, "_INBOX.x.r0", "mine.x"])(
    "allows answers to %s",
    (reply) => expect(isAllowedReplySubject(reply)).toBe(true),
  );

  it.each([
    subjects.raft(1n, 2n),
    subjects.leader,
    subjects.feed(1n),
    subjects.watchDelivery(1n, "0"),
    subjects.api("kv", "put"),
    subjects.event("put", utf8("a"))!,
    "q.other.raft.1.2",
    "q.prod.inbox",
  ])("refuses answers to %s, which the cluster's own messages use", (reply) =>
    expect(isAllowedReplySubject(reply)).toBe(false),
  );
});

describe("respondingMember", () => {
  const subjects = new Subjects(parseClusterName("prod"));

  it("returns the only member that answers on a node's subject", () => {
    expect(respondingMember(subjects.node(0xan, "propose"))).toBe(0xan);
    expect(respondingMember(subjects.node(0xffff_ffff_ffff_ffffn, "feed"))).toBe(0xffff_ffff_ffff_ffffn);
    for (const other of [
      subjects.leader,
      subjects.feed(0xan),
      subjects.raft(1n, 0xan),
      "q.prod.node.*.read",
      "q.prod.node.a",
    ])
      expect(respondingMember(other)).toBeUndefined();
  });
});

describe("isWatchStream", () => {
  it("is true only for the subjects of one gateway or fan-out", () => {
    const subjects = new Subjects(parseClusterName("prod"));
    const own = [subjects.watchDelivery(0xan, "1"), subjects.watchControl(0xan), subjects.watchOpenAt(0xan)];
    for (const subject of own) expect(isWatchStream(subject)).toBe(true);
    for (const other of [subjects.watchOpen, subjects.watchStream(0xan), subjects.feed(0xan)])
      expect(isWatchStream(other)).toBe(false);
  });
});
