import { NodeQueries } from "./node-queries";
import { UnresponsiveMembers } from "./unresponsive-members";
import { NewestRevision } from "./newest-revision";
import { RoutingHarness, memberId } from "../../testing/routing-harness";
import { refuse, responseAt, ScriptedNode } from "../../testing/scripted-node";
import { ReadTargets, type ReadTargetsOptions } from "./read-targets";
import { LINEARIZABLE_READ, Reader, SERIALIZABLE_READ, type ReaderOptions } from "./reader";

const OPTIONS: ReaderOptions = {
  requestType: LINEARIZABLE_READ,
  batchesInFlightMax: 4,
  queue: { callsMax: 100, bytesMax: 1 << 20, batchCallsMax: 10, batchBytesMax: 1 << 20 },
  attemptMs: 500,
  attemptMsMax: 4000,
  backOff: { firstMs: 10, maxMs: 500 },
};

function start(
  options: Partial<ReaderOptions> = {},
  targets: Partial<ReadTargetsOptions & Pick<RoutingHarness["directory"], "homeMember">> = {},
): { bench: RoutingHarness; reader: Reader; nodes: ScriptedNode[]; newest: NewestRevision } {
  const newest = new NewestRevision();
  const bench = new RoutingHarness();
  const nodes = bench.nodes(3);
  const { transport, subjects, time, directory, tracker } = bench;
  directory.homeMember = targets.homeMember;
  const reader = new Reader(
    { ...OPTIONS, ...options },
    {
      transport,
      subjects,
      clock: time,
      scheduler: time,
      answerAs: () => memberId(3),
      newestSeen: newest,
      targets: new ReadTargets(
        { preference: "spread", learners: false, avoidMs: 1000, ...targets },
        directory,
        tracker,
        time,
        new UnresponsiveMembers(new NodeQueries(transport, subjects), time),
      ),
    },
  );
  nodes[0]!.leads(5);
  for (const node of nodes.slice(1)) node.follows(memberId(1), 5);
  bench.time.advance(300); // the directory has asked for the members
  return { bench, reader, nodes, newest };
}

function readsOf(nodes: readonly ScriptedNode[]): number[] {
  return nodes.map(({ reads }) => reads.length);
}

describe("Reader", () => {
  it.each([
    ["its own voter", 3, [0, 0, 1]],
    ["the leader, if its own member has no vote", 4, [1, 0, 0]],
  ])("at another site than the leader asks %s", (_, home, reads) => {
    const { bench, reader, nodes } = start(
      {},
      { preference: "auto", homeMember: memberId(home), isLeaderFar: () => true },
    );
    reader.tell(bench.range("a").call);
    bench.settle();
    expect(readsOf(nodes)).toEqual(reads);
  });

  it("at another site leaves its own voter time to catch up after a failure", () => {
    const { directory, tracker, time, transport, subjects } = start({}, { homeMember: memberId(3) }).bench;
    const silent = new UnresponsiveMembers(new NodeQueries(transport, subjects), time);
    const options = { preference: "auto", learners: false, avoidMs: 1000 } as const;
    const targets = new ReadTargets(
      { ...options, isLeaderFar: () => true },
      directory,
      tracker,
      time,
      silent,
    );
    targets.failed(memberId(3), { kind: "silent" });
    time.advance(2000);
    expect(targets.choose(new Set(), true)).toBe(memberId(1));
    time.advance(30_000);
    expect(targets.choose(new Set(), true)).toBe(memberId(3));
  });

  it("tries a silent home member with no further read, until it answers again", () => {
    const { bench, reader, nodes } = start({}, { preference: "home", homeMember: memberId(3) });
    const readAfter = (ms: number) => {
      bench.time.advance(ms);
      const before = readsOf(nodes);
      reader.tell(bench.range("a").call);
      bench.time.advance(10);
      return readsOf(nodes).findIndex((count, at) => count > before[at]!) + 1;
    };
    bench.network.faults.setOneWay("gateway", `node-${memberId(3)}`, { lossChance: 1 });
    expect([readAfter(0), readAfter(5000) > 0, readAfter(5000) > 0]).toEqual([0, true, true]);
    bench.network.heal();
    readAfter(2000);
    expect(readAfter(0)).toBe(3);
  });

  it("prefers a member that has refused a read to a silent one", () => {
    const { directory, tracker, time, transport, subjects, network } = start().bench;
    const options = { preference: "spread", learners: false, avoidMs: 1000 } as const;
    const silent = new UnresponsiveMembers(new NodeQueries(transport, subjects), time);
    const targets = new ReadTargets(options, directory, tracker, time, silent);
    network.faults.cut("gateway", `node-${memberId(1)}`);
    targets.failed(memberId(1), { kind: "silent" });
    time.advance(2000);
    const tried = new Set([memberId(2), memberId(3)]);
    expect(new Set([1, 2, 3].map(() => targets.choose(tried, true)))).toEqual(tried);
  });

  it("tries a waiting read again when the leader has changed, and not once more for the earlier attempt", () => {
    const { bench, reader, nodes } = start({ attemptMs: 2000 });
    for (const node of nodes) node.read = () => undefined;
    const sent = () => readsOf(nodes).reduce((sum, count) => sum + count);
    reader.tell(bench.range("a").call);
    bench.time.advance(1000);
    reader.leaderChanged();
    bench.time.advance(10);
    expect(sent()).toBe(2);
    bench.time.advance(1900);
    expect(sent()).toBe(2);
  });

  it("sends the calls of one turn to one member, and gives each its own response", () => {
    const { bench, reader, nodes } = start();
    const ranges = ["a", "b", "c"].map((key) => bench.range(key));
    for (const { call } of ranges) reader.tell(call);
    bench.settle();
    expect(readsOf(nodes).sort()).toEqual([0, 0, 1]);
    expect(nodes.flatMap(({ reads }) => reads)).toMatchObject([{ serializable: false }]);
    expect(ranges.map(({ seen }) => seen)).toEqual(
      [2, 3, 4].map((revision) => ({ ok: responseAt(revision) })),
    );
  });

  it("takes the revision of a response for told only if a client gets it", () => {
    const { bench, reader, newest } = start();
    const unseen = () => Object.assign(bench.range("a").call, { isRevisionHidden: true });
    reader.tell(unseen());
    bench.settle();
    expect([newest.revision, newest.clientVisibleRevision]).toEqual([2, 0]);
    for (const call of [unseen(), bench.range("b").call]) reader.tell(call);
    bench.settle();
    expect(newest.clientVisibleRevision).toBeGreaterThan(0);
  });

  it("spreads batches over the members", () => {
    const { bench, reader, nodes } = start();
    for (let at = 0; at < 9; at += 1) {
      reader.tell(bench.range("a").call);
      bench.settle();
    }
    expect(readsOf(nodes)).toEqual([3, 3, 3]);
  });

  it("in auto mode, reads from the leader with one batch at a time, and from all members with more", () => {
    const queue = { ...OPTIONS.queue, batchCallsMax: 1 };
    const { bench, reader, nodes } = start({ queue }, { preference: "auto" });
    for (let at = 0; at < 3; at += 1) {
      reader.tell(bench.range("a").call);
      bench.settle();
    }
    expect(readsOf(nodes)).toEqual([3, 0, 0]);
    for (const node of nodes) node.read = () => undefined;
    for (let at = 0; at < 4; at += 1) reader.tell(bench.range("a").call);
    bench.settle();
    expect(
      readsOf(nodes)
        .map((reads, at) => (at === 0 ? reads - 3 : reads))
        .sort(),
    ).toEqual([1, 1, 2]);
  });

  it("in auto mode, reads from the home member if there are more batches", () => {
    const queue = { ...OPTIONS.queue, batchCallsMax: 1 };
    const { bench, reader, nodes } = start({ queue }, { preference: "auto", homeMember: memberId(2) });
    for (const node of nodes) node.read = () => undefined;
    for (let at = 0; at < 4; at += 1) reader.tell(bench.range("a").call);
    bench.settle();
    expect(readsOf(nodes)).toEqual([1, 3, 0]);
  });

  it("reads only from the leader if it is preferred", () => {
    const { bench, reader, nodes } = start({}, { preference: "leader" });
    for (let at = 0; at < 3; at += 1) {
      reader.tell(bench.range("a").call);
      bench.settle();
    }
    expect(readsOf(nodes)).toEqual([3, 0, 0]);
  });

  it("sends serializable reads to the home member, and to another one if that is gone", () => {
    const { bench, reader, nodes } = start(
      { requestType: SERIALIZABLE_READ },
      { preference: "home", homeMember: memberId(2) },
    );
    reader.tell(bench.range("a").call);
    bench.settle();
    expect(readsOf(nodes)).toEqual([0, 1, 0]);
    expect(nodes[1]!.reads[0]).toMatchObject({ serializable: true, answerAs: 3n });
    bench.network.crash("node-2");
    const range = bench.range("b");
    reader.tell(range.call);
    bench.time.advance(10);
    expect(range.seen).toEqual({ ok: responseAt(2) });
  });

  it("tries another member after a refusal", () => {
    const { bench, reader, nodes } = start();
    for (const node of nodes.slice(0, 2)) node.read = () => refuse("not-confirmed", 5, undefined);
    const range = bench.range("a");
    reader.tell(range.call);
    bench.time.advance(100);
    expect(range.seen).toEqual({ ok: responseAt(2) });
    expect(nodes[2]!.reads).toHaveLength(1);
  });

  it("tries another member after half a second, and avoids the silent one for a while", () => {
    const { bench, reader, nodes } = start({}, { preference: "home", homeMember: memberId(1) });
    nodes[0]!.read = () => undefined;
    const range = bench.range("a");
    reader.tell(range.call);
    bench.time.advance(499);
    expect(range.seen).toBeUndefined();
    bench.time.advance(20);
    expect(range.seen).toEqual({ ok: responseAt(2) });
    reader.tell(bench.range("b").call);
    bench.settle();
    expect(nodes[0]!.reads).toHaveLength(1);
  });

  it("gives later attempts more time", () => {
    const { bench, reader, nodes } = start();
    for (const node of nodes) node.read = () => undefined;
    reader.tell(bench.range("a").call);
    bench.time.advance(500 + 10 + 999);
    expect(readsOf(nodes).reduce((a, b) => a + b)).toBe(2);
    bench.time.advance(1 + 20);
    expect(readsOf(nodes)).toEqual([1, 1, 1]);
  });

  it("fails a call whose deadline has passed before it is sent", () => {
    const { bench, reader } = start();
    const range = bench.range("a", 0);
    reader.tell(range.call);
    bench.settle();
    bench.time.advance(1000);
    expect(range.seen).toEqual({ code: "timeout", unknown: false });
  });

  it("reports a timeout with a definite outcome if no member answers", () => {
    const { bench, reader, nodes } = start();
    for (const node of nodes) node.read = () => refuse("not-confirmed", 5, undefined);
    const range = bench.range("a", 2000);
    reader.tell(range.call);
    bench.time.advance(1990);
    expect(range.seen).toBeUndefined();
    bench.time.advance(20);
    expect(range.seen).toEqual({ code: "timeout", unknown: false });
    bench.time.advance(1000);
    expect(reader.idle).toBe(true);
  });

  it("survives a lost connection", () => {
    const { bench, reader } = start();
    bench.network.disconnect("gateway");
    const range = bench.range("a");
    reader.tell(range.call);
    bench.time.advance(1000);
    expect(range.seen).toBeUndefined();
    bench.network.reconnect("gateway");
    bench.time.advance(1000);
    expect(range.seen).toEqual({ ok: responseAt(2) });
  });

  it("has several batches in flight, and refuses what does not fit the queue behind them", () => {
    const { bench, reader, nodes } = start({
      batchesInFlightMax: 2,
      queue: { ...OPTIONS.queue, callsMax: 1 },
    });
    for (const node of nodes) node.read = () => undefined;
    const ranges = ["a", "b", "c", "d"].map((key) => bench.range(key));
    for (const { call } of ranges) {
      reader.tell(call);
      bench.settle();
    }
    expect(readsOf(nodes).reduce((a, b) => a + b)).toBe(2);
    expect(ranges[2]!.seen).toBeUndefined();
    expect(ranges[3]!.seen).toEqual({ code: "too-many-requests", unknown: false });
  });

  it("asks the current leader even if all listed members were replaced", async () => {
    const { bench, reader, nodes } = start();
    const fourth = new ScriptedNode(
      { member: memberId(4) },
      { transport: bench.connect("node-4"), subjects: bench.subjects },
    );
    for (const node of nodes) await node.disconnect();
    fourth.leads(6);
    bench.settle();
    const range = bench.range("a", 1000);
    reader.tell(range.call);
    bench.time.advance(500);
    expect(range.seen).toEqual({ ok: responseAt(2) });
  });

  it("fails all calls when it closes", () => {
    const { bench, reader, nodes } = start();
    for (const node of nodes) node.read = () => undefined;
    const range = bench.range("a");
    reader.tell(range.call);
    bench.settle();
    reader.close();
    expect(range.seen).toEqual({ code: "stopped", unknown: false });
    expect(reader.idle).toBe(true);
  });
});
