import { decodeUtf8 } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import { NewestRevision } from "./newest-revision";
import { batchCostHeaders } from "@quorate/wire";
import { RoutingHarness, memberId } from "../../testing/routing-harness";
import { acceptAll, refuse, responseAt, type ScriptedNode } from "../../testing/scripted-node";
import { definiteFailure } from "../call/request-failure";
import { Proposer, type ProposerOptions } from "./proposer";

const OPTIONS: ProposerOptions = {
  gateway: 0xdeadbeefn,
  batchesInFlightMax: 2,
  queue: { callsMax: 100, bytesMax: 1 << 20, batchCallsMax: 10, batchBytesMax: 1000 },
  lateResponseMs: 1000,
  backOff: { firstMs: 20, maxMs: 500 },
};

/** A proposer and three nodes, the first of which leads term 5. */
function start(options: Partial<ProposerOptions> = {}): {
  bench: RoutingHarness;
  proposer: Proposer;
  nodes: ScriptedNode[];
  leader: ScriptedNode;
  other: ScriptedNode;
} {
  const bench = new RoutingHarness();
  const nodes = bench.nodes(3);
  const [leader, other, third] = nodes as [ScriptedNode, ScriptedNode, ScriptedNode];
  const proposer = new Proposer(
    { ...OPTIONS, ...options },
    {
      ...pick(bench),
      clock: bench.time,
      scheduler: bench.time,
      answerAs: () => memberId(3),
      newestSeen: new NewestRevision(),
    },
  );
  leader.leads(5);
  other.follows(memberId(1), 5);
  third.follows(memberId(1), 5);
  bench.settle();
  return { bench, proposer, nodes, leader, other };
}

function pick(
  bench: RoutingHarness,
): Pick<RoutingHarness, "transport" | "subjects" | "tracker" | "timeoutCause"> {
  const { transport, subjects, tracker, timeoutCause } = bench;
  return { transport, subjects, tracker, timeoutCause };
}

/** Makes all nodes name `next` as the leader of `term`. */
function elect(nodes: readonly ScriptedNode[], next: ScriptedNode, term: number): void {
  for (const node of nodes) node.follows(next.options.member, term);
}

describe("Proposer", () => {
  it("sends the calls of one turn as one batch, in order, with the original bytes", () => {
    const { bench, proposer, leader } = start();
    const puts = ["a", "b", "c"].map((key) => bench.put(key));
    for (const { call } of puts) proposer.tell(call);
    bench.settle();
    expect(leader.proposals).toHaveLength(1);
    expect(leader.proposals[0]).toMatchObject({
      expectedTerm: 5,
      gateway: 0xdeadbeefn,
      sequence: 1,
      answerAs: 3n,
    });
    expect(leader.proposals[0]!.commands.map(({ bytes }) => Buffer.from(bytes))).toEqual(
      puts.map(({ call }) => Buffer.from(call.bytes)),
    );
  });

  it("gives each caller the original response bytes of its command", () => {
    const { bench, proposer, leader } = start();
    leader.propose = ({ commands }) => acceptAll(commands.length, 41);
    const puts = ["a", "b"].map((key) => bench.put(key));
    for (const { call } of puts) proposer.tell(call);
    bench.settle();
    expect(puts.map(({ seen }) => seen)).toEqual([{ ok: responseAt(41) }, { ok: responseAt(42) }]);
  });

  it("fails only the call whose command failed", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => ({
      kind: "results",
      results: [
        { ok: false, failure: { code: "lease-not-found", detail: "" } },
        { ok: true, bytes: responseAt(2) },
      ],
    });
    const [a, b] = [bench.put("a"), bench.put("b")];
    proposer.tell(a.call);
    proposer.tell(b.call);
    bench.settle();
    expect(a.seen).toEqual({ code: "lease-not-found", unknown: false });
    expect(b.seen).toEqual({ ok: responseAt(2) });
  });

  it("reports an unknown outcome for a restarted leader, and sends it nothing more in that term", () => {
    const { bench, proposer, nodes, leader } = start();
    leader.propose = () => refuse("restarted", 5, undefined);
    const [before, after] = [bench.put("a"), bench.put("b")];
    proposer.tell(before.call);
    bench.settle();
    expect(before.seen).toMatchObject({ unknown: true });
    elect(nodes, leader, 5); // other nodes may still name it
    proposer.tell(after.call);
    bench.time.advance(1000);
    expect(leader.proposals).toHaveLength(1);
    leader.propose = ({ commands }) => acceptAll(commands.length, 41);
    elect(nodes, leader, 6);
    bench.time.advance(1000);
    expect(after.seen).toEqual({ ok: responseAt(41) });
  });

  it("collects calls in the next batch while too many are in flight", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => undefined;
    for (const timeoutMs of [100, 100, 5000, 5000, 5000]) {
      proposer.tell(bench.put("a", timeoutMs).call);
      bench.settle();
    }
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([1, 1]);
    bench.time.advance(100); // the first two batches fail
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([1, 1, 3]);
  });

  it("sends one more batch a second while none is answered, and goes on without the lost ones", () => {
    const { bench, proposer, leader } = start();
    const putEvery100Ms = (count: number): void => {
      for (let at = 0; at < count; at += 1) {
        proposer.tell(bench.put("a").call);
        bench.time.advance(100);
      }
    };
    leader.propose = () => undefined;
    putEvery100Ms(20);
    expect(leader.proposals).toHaveLength(3);
    leader.propose = ({ commands }) => acceptAll(commands.length);
    putEvery100Ms(4);
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([1, 1, 9, 10, 1, 1, 1]);
  });

  it("limits a batch by calls and by bytes, and sends a larger call alone", () => {
    const { bench, proposer, leader } = start({ batchesInFlightMax: 10 });
    for (let at = 0; at < 12; at += 1) proposer.tell(bench.put(`k${at}`).call);
    bench.settle();
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([10, 2]);
    leader.proposals.length = 0;
    const sizes = [600, 600, 5000, 10];
    for (const size of sizes) proposer.tell(bench.put("k", 7000, new Uint8Array(size)).call);
    bench.settle();
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([1, 1, 1, 1]);
  });

  it("sends refused calls to the leader and term named by the refusal", () => {
    const { bench, proposer, leader, other } = start();
    leader.propose = () => refuse("not-leader", 6, memberId(2));
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    expect(leader.proposals).toHaveLength(1);
    expect(other.proposals).toMatchObject([{ expectedTerm: 6, sequence: 2 }]);
    expect(put.seen).toEqual({ ok: responseAt(2) });
  });

  it.each(["not-leader", "wrong-term", "stopping", "superseded"] as const)(
    "tries again after %s with growing pauses as long as the leader stays the same",
    (reason) => {
      const { bench, proposer, leader } = start();
      leader.propose = () => refuse(reason, 5, memberId(1));
      const put = bench.put("a");
      proposer.tell(put.call);
      bench.time.advance(19);
      expect(leader.proposals).toHaveLength(1);
      bench.time.advance(1);
      expect(leader.proposals).toHaveLength(2);
      bench.time.advance(39);
      expect(leader.proposals).toHaveLength(2);
      leader.propose = ({ commands }) => acceptAll(commands.length);
      bench.time.advance(1);
      expect(put.seen).toEqual({ ok: responseAt(2) });
    },
  );

  it("keeps the calls if the leader isn't connected, and sends them to the next one", () => {
    const { bench, proposer, nodes, leader, other } = start();
    bench.network.crash("node-1");
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(300);
    expect(put.seen).toBeUndefined();
    elect(
      nodes.filter((node) => node !== leader),
      other,
      6,
    );
    bench.time.advance(300);
    expect(other.proposals).toMatchObject([{ expectedTerm: 6 }]);
    expect(put.seen).toEqual({ ok: responseAt(2) });
  });

  it("keeps the calls while it isn't connected", () => {
    const { bench, proposer } = start();
    bench.network.disconnect("gateway");
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(1000);
    expect(put.seen).toBeUndefined();
    bench.network.reconnect("gateway");
    bench.time.advance(1000);
    expect(put.seen).toEqual({ ok: responseAt(2) });
  });

  it("never repeats a call without a response, and reports an unknown outcome", () => {
    const { bench, proposer, nodes, leader, other } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(7000);
    expect(put.seen).toEqual({ code: "timeout", unknown: true });
    elect(nodes, other, 6);
    bench.time.advance(20_000);
    expect(leader.proposals).toHaveLength(1);
    expect(other.proposals).toHaveLength(0);
  });

  it("reports an unknown outcome if the connection breaks before the response", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    bench.network.disconnect("gateway");
    bench.settle();
    expect(put.seen).toEqual({ code: "timeout-connection-lost", unknown: true });
    bench.network.reconnect("gateway");
    bench.time.advance(10_000);
    expect(leader.proposals).toHaveLength(1);
  });

  it("reports an unknown outcome if the response is invalid", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => acceptAll(3);
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    expect(put.seen).toEqual({ code: "timeout", unknown: true });
    expect(leader.proposals).toHaveLength(1);
  });

  it("gives a deposed leader one election timeout to answer", () => {
    const { bench, proposer, nodes, leader, other } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(500);
    elect(nodes, other, 6);
    bench.time.advance(999);
    expect(put.seen).toBeUndefined();
    bench.time.advance(2);
    expect(put.seen).toEqual({ code: "timeout-leader-failed", unknown: true });
    expect(other.proposals).toHaveLength(0);
  });

  it("gives a leader that has reconnected one election timeout to answer the earlier writes", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => undefined;
    const [earlier, later] = [bench.put("a"), bench.put("b")];
    proposer.tell(earlier.call);
    bench.time.advance(500);
    leader.announce(1);
    bench.settle();
    proposer.tell(later.call);
    bench.time.advance(999);
    expect(earlier.seen).toBeUndefined();
    leader.announce(1);
    bench.time.advance(1500);
    expect(earlier.seen).toEqual({ code: "timeout-connection-lost", unknown: true });
    expect(later.seen).toBeUndefined();
    expect(leader.proposals).toHaveLength(2);
  });

  it("goes on waiting for the leader when a follower has reconnected", () => {
    const { bench, proposer, leader, other } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    other.announce(1);
    bench.settle();
    leader.announce();
    bench.time.advance(2000);
    expect(put.seen).toBeUndefined();
  });

  it.each([
    ["hangs", { code: "timeout-leader-failed", unknown: true }],
    ["answers questions", undefined],
  ])("with an overdue batch, waits briefly only for a deposed leader that hangs: it %s", (fault, seen) => {
    const { bench, proposer, nodes, leader, other } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(1500);
    if (fault === "hangs") bench.network.faults.cut("gateway", "node-1");
    elect(nodes, other, 6);
    bench.time.advance(300);
    expect([put.seen, other.proposals]).toEqual([seen, []]);
  });

  it("doesn't wait for a deposed leader whose process is gone, and never repeats its calls", () => {
    const { bench, proposer, nodes, leader, other } = start();
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    bench.network.crash("node-1");
    bench.time.advance(300);
    expect(put.seen).toBeUndefined();
    elect(
      nodes.filter((node) => node !== leader),
      other,
      6,
    );
    bench.time.advance(1);
    expect(put.seen).toEqual({ code: "timeout-leader-failed", unknown: true });
    const next = bench.put("b");
    proposer.tell(next.call);
    bench.settle();
    expect(next.seen).toEqual({ ok: responseAt(2) });
    expect(other.proposals).toHaveLength(1);
  });

  it("waits only briefly for the batches of a deposed leader before it uses the next one", () => {
    const { bench, proposer, nodes, leader, other } = start({ batchesInFlightMax: 1 });
    leader.propose = () => undefined;
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.settle();
    elect(nodes, other, 6);
    const next = bench.put("b");
    proposer.tell(next.call);
    bench.settle();
    expect(next.seen).toBeUndefined();
    bench.time.advance(250);
    expect(next.seen).toEqual({ ok: responseAt(2) });
    expect(put.seen).toBeUndefined();
  });

  it("reports a timeout without effect for a call that was never sent", () => {
    const bench = new RoutingHarness();
    bench.nodes(3);
    const proposer = new Proposer(OPTIONS, {
      ...pick(bench),
      clock: bench.time,
      scheduler: bench.time,
      answerAs: () => undefined,
      newestSeen: new NewestRevision(),
    });
    const [soon, late] = [bench.put("a", 300), bench.put("b", 5000)];
    proposer.tell(late.call);
    proposer.tell(soon.call);
    bench.time.advance(310);
    expect(soon.seen).toEqual({ code: "timeout", unknown: false });
    expect(late.seen).toBeUndefined();
    bench.time.advance(4700);
    expect(late.seen).toEqual({ code: "timeout", unknown: false });
  });

  it("fails a call at its own deadline even if others of its batch wait longer", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => undefined;
    const [soon, late] = [bench.put("a", 300), bench.put("b", 5000)];
    proposer.tell(soon.call);
    proposer.tell(late.call);
    bench.time.advance(310);
    expect(soon.seen).toEqual({ code: "timeout", unknown: true });
    expect(late.seen).toBeUndefined();
  });

  it("reports an overloaded leader instead of trying again", () => {
    const { bench, proposer, leader } = start();
    leader.propose = () => refuse("overloaded", 5, memberId(1));
    const put = bench.put("a");
    proposer.tell(put.call);
    bench.time.advance(1000);
    expect(put.seen).toEqual({ code: "too-many-requests", unknown: false });
    expect(leader.proposals).toHaveLength(1);
  });

  it("keeps batches within the leader's limit, and tells the leader while more calls wait", () => {
    const { bench, proposer, leader } = start({ batchesInFlightMax: 1 });
    leader.proposalHeaders = batchCostHeaders(3500);
    for (let at = 0; at < 17; at += 1) proposer.tell(bench.put("a").call);
    bench.time.advance(100);
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([10, 3, 3, 1]);
    expect(leader.backlogs.map((client) => client !== undefined)).toEqual([true, true, true, false]);
  });

  it("calls it overload, and no timeout, if a call expires in the queue while others are answered", () => {
    const { bench, proposer, leader } = start({ batchesInFlightMax: 1 });
    leader.propose = ({ sequence }) => (sequence === 1 ? acceptAll(10) : undefined);
    const puts = Array.from({ length: 22 }, (_, at) => bench.put("a", at === 20 ? 100 : 2000));
    bench.time.advance(1);
    for (const { call } of puts) proposer.tell(call);
    bench.time.advance(200);
    expect(puts[20]!.seen).toEqual({ code: "too-many-requests", unknown: false });
  });

  it("refuses calls that don't fit into the queue", () => {
    const { bench, proposer, leader } = start({ queue: { ...OPTIONS.queue, callsMax: 2 } });
    leader.propose = () => undefined;
    const puts = ["a", "b", "c"].map((key) => bench.put(key));
    for (const { call } of puts) proposer.tell(call);
    expect(puts.map(({ seen }) => seen)).toEqual([
      undefined,
      undefined,
      { code: "too-many-requests", unknown: false },
    ]);
  });

  it("doesn't send a call whose caller has left", () => {
    const { bench, proposer, leader } = start();
    const [gone, here] = [bench.put("a"), bench.put("b")];
    proposer.tell(gone.call);
    proposer.tell(here.call);
    gone.call.abandon();
    bench.settle();
    expect(leader.proposals[0]!.commands).toHaveLength(1);
    expect(etcdserverpb.PutRequest.decode(leader.proposals[0]!.commands[0]!.bytes).key).toEqual(
      Buffer.from("b"),
    );
  });

  it("reports an unknown outcome only for sent calls when it closes", () => {
    const { bench, proposer, leader } = start({ batchesInFlightMax: 1 });
    leader.propose = () => undefined;
    const [sent, waiting, late] = [bench.put("a"), bench.put("b"), bench.put("c")];
    proposer.tell(sent.call);
    bench.settle();
    proposer.tell(waiting.call);
    proposer.stopIntake();
    proposer.tell(late.call);
    expect(proposer.idle).toBe(false);
    proposer.close();
    expect(sent.seen).toEqual({ code: "stopped", unknown: true });
    expect(waiting.seen).toEqual({ code: "stopped", unknown: false });
    expect(late.seen).toEqual({ code: "stopped", unknown: false });
  });
});

describe("the order of writes", () => {
  const valuesAt = ({ proposals }: ScriptedNode): string[] =>
    proposals.flatMap(({ commands }) =>
      commands.map(({ bytes }) => decodeUtf8(etcdserverpb.PutRequest.decode(bytes).value)),
    );
  const batchesOf = (batchCallsMax: number) => ({ queue: { ...OPTIONS.queue, batchCallsMax } });

  it("stays when a former leader refuses several batches", () => {
    const { bench, proposer, leader, other } = start(batchesOf(1));
    leader.propose = () => refuse("not-leader", 6, other.options.member);
    for (const value of "1234") proposer.tell(bench.putFrom("host:1", "k", value).call);
    bench.time.advance(1000);
    expect(valuesAt(other)).toEqual(["1", "2", "3", "4"]);
  });

  it("fails a refused write that a later one of its connection and key has passed, and repeats the others", () => {
    const { bench, proposer, leader } = start(batchesOf(3));
    leader.propose = ({ sequence, commands }) =>
      sequence === 1 ? refuse("wrong-term", 0, undefined) : acceptAll(commands.length);
    const puts = [
      bench.putFrom("host:1", "k", "passed"),
      bench.putFrom("host:1", "other key", "a"),
      bench.putFrom("host:2", "k", "b"),
    ];
    for (const { call } of puts) proposer.tell(call);
    bench.time.post(() => proposer.tell(bench.putFrom("host:1", "k", "later").call));
    bench.time.advance(1000);
    expect(valuesAt(leader).slice(3)).toEqual(["later", "a", "b"]);
    expect(puts[0]!.seen).toEqual({ code: "leader-changed", unknown: false });
  });
});

describe("writes whose cost only their responses tell", () => {
  it("go one by one near a limit until one was cheap, and are checked when they are sent", () => {
    const { bench, proposer, leader } = start();
    const send = (count: number) => {
      const puts = Array.from({ length: count }, () => bench.putFrom("host:1", "k", ""));
      const lastCheck = () =>
        leader.proposals.length === 2 && count === 3 ? definiteFailure("quota-exceeded") : undefined;
      for (const { call } of puts)
        proposer.tell(Object.assign(call, { assumedCostUnlessCheap: 2 ** 21, checkBeforeSend: lastCheck }));
      bench.settle();
      return puts.at(-1)!.seen;
    };
    expect(send(3)).toEqual({ code: "quota-exceeded", unknown: false });
    send(5);
    expect(leader.proposals.map(({ commands }) => commands.length)).toEqual([1, 1, 5]);
  });
});
