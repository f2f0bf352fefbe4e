import { utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { WatchRequest } from "@quorate/wire";
import { ScriptedFanout } from "../../../../../libs/client/testing/scripted-fanout";
import type { RequestFailure } from "../../call/request-failure";
import type { SharedMessages } from "@quorate/grpc";
import { acceptAll } from "../../../testing/scripted-node";
import { testGateway } from "../../../testing/test-gateway";
import { LeaderWatch } from "../recipes/leader-watch";
import type { WatchStream } from "./watch-stream";
import { FairScheduler } from "@quorate/fair";
import { etcdserverpb } from "@quorate/protocol";

type Create = Extract<WatchRequest, { kind: "create" }>;

/** The gateway's watch API with a scripted fan-out and one client. */
class Bench {
  readonly time = new VirtualTime();
  readonly parts = testGateway({ clock: this.time, scheduler: this.time }, { watchProgressNotifyMs: 1000 });
  readonly fanout: ScriptedFanout;
  readonly responses: etcdserverpb.WatchResponse[] = [];
  readonly stream: WatchStream;
  failure: RequestFailure | undefined;
  reads = true;

  constructor({ requireLeader = false, isElected = true } = {}) {
    const { network, subjects, gateway, nodes } = this.parts;
    this.fanout = new ScriptedFanout(
      { source: 7, revision: 10 },
      { transport: network.connect("fanout"), subjects },
    );
    if (isElected) nodes[0].leads(5);
    this.time.advance(10);
    const write = (response: Uint8Array): boolean => {
      this.responses.push(etcdserverpb.WatchResponse.decode(Uint8Array.from(response)));
      return this.reads;
    };
    const writeShared = (responses: SharedMessages): boolean => responses.sendEach(write);
    const fail = (failure: RequestFailure): void => void (this.failure = failure);
    this.stream = gateway.watch.open({ write, writeShared, fail }, requireLeader)!;
  }

  create(more: Partial<Create> = {}, stream = this.stream): void {
    stream.receive({
      kind: "create",
      range: { key: utf8("a"), rangeEnd: undefined },
      startRevision: 0 as Revision,
      watchId: 0n,
      prevKv: false,
      progressNotify: false,
      fragment: false,
      noPut: false,
      noDelete: false,
      ...more,
    });
  }

  /** Returns the responses of the next milliseconds as text. */
  received(ms = 20): string[] {
    this.time.advance(ms);
    return this.responses.splice(0).map(describe_);
  }
}

function describe_(response: etcdserverpb.WatchResponse): string {
  const { watchId, created, canceled, compactRevision, cancelReason, fragment, events, header } = response;
  return [
    `${watchId}@${header?.revision}`,
    created ? "created" : "",
    canceled ? "canceled" : "",
    Number(compactRevision) > 0 ? `compacted=${compactRevision}` : "",
    cancelReason,
    fragment ? "fragment" : "",
    events.map(({ kv }) => `${kv?.modRevision}`).join(","),
  ]
    .filter((part) => part !== "")
    .join(" ");
}

describe("WatchStream", () => {
  it("answers create requests in order, including refused ones", () => {
    const bench = new Bench();
    bench.create({ startRevision: -5 as Revision });
    bench.create();
    bench.create({ range: { key: utf8("b"), rangeEnd: utf8("a") } });
    bench.create({ watchId: 2n });
    bench.create({ watchId: 2n });
    bench.create();
    bench.create();
    expect(bench.received()).toEqual([
      "-1@10 created canceled etcdserver: mvcc: required revision has been compacted",
      "0@10 created",
      "-1@10 created canceled mvcc: watcher range is empty",
      "2@10 created",
      "-1@10 created canceled mvcc: duplicate watch ID provided on the WatchStream",
      "1@10 created",
      "3@10 created",
    ]);
  });

  it("starts a watcher after the gateway's newest revision even if the fan-out lags behind it", () => {
    const bench = new Bench();
    const { gateway, nodes } = bench.parts;
    nodes[0].propose = ({ commands }) => acceptAll(commands.length, 12);
    const put = etcdserverpb.PutRequest.encode({ key: utf8("a") }).finish();
    gateway.kv.put(put, { timeoutMs: 1000, requireLeader: false }, () => undefined);
    bench.received();
    bench.create({ startRevision: 11 as Revision });
    bench.create();
    expect(bench.received()).toEqual(["0@12 created", "1@12 created"]);
    for (const revision of [11, 12, 13]) bench.fanout.put("a", revision);
    expect(bench.received().sort()).toEqual(["0@12 11,12", "0@13 13", "1@13 13"]);
  });

  it("confirms a watcher with the revision of its creation, not the current one", () => {
    const bench = new Bench();
    bench.fanout.deliversLate = true;
    bench.create();
    while (bench.fanout.hub.watcherCount === 0) bench.time.advance(0.1);
    bench.fanout.put("a", 11);
    expect(bench.received()).toEqual(["0@10 created", "0@11 11"]);
  });

  it("refuses watchers above the limit until others are cancelled", () => {
    const bench = new Bench();
    for (let at = 0; at < 9; at += 1) bench.create();
    expect(bench.received().at(-1)).toBe("-1@10 created canceled quorate: too many watchers on this stream");
    bench.stream.receive({ kind: "cancel", watchId: 3n });
    bench.create();
    expect(bench.received()).toEqual(["3@10 canceled", "8@10 created"]);
  });

  it("confirms a cancel once, after the creation, and sends nothing more for that watcher", () => {
    const bench = new Bench();
    bench.create();
    bench.stream.receive({ kind: "cancel", watchId: 0n });
    bench.stream.receive({ kind: "cancel", watchId: 0n });
    bench.stream.receive({ kind: "cancel", watchId: 9n });
    expect(bench.received()).toEqual(["0@10 created", "0@10 canceled"]);
    bench.fanout.put("a", 11);
    expect(bench.received()).toEqual([]);
  });

  it("keeps the id of a compacted watcher in use until it is cancelled", () => {
    const bench = new Bench();
    bench.fanout.hub.compacted(8 as Revision);
    bench.create({ watchId: 4n, startRevision: 5 as Revision });
    expect(bench.received()).toEqual(["4@10 created", "4@0 canceled compacted=8"]);
    bench.create({ watchId: 4n });
    expect(bench.received()).toEqual([
      "-1@10 created canceled mvcc: duplicate watch ID provided on the WatchStream",
    ]);
    bench.stream.receive({ kind: "cancel", watchId: 4n });
    bench.create({ watchId: 4n });
    expect(bench.received()).toEqual(["4@10 canceled", "4@10 created"]);
  });

  it("notifies watchers of progress unless they got events", () => {
    const bench = new Bench();
    bench.create({ progressNotify: true });
    bench.create({ progressNotify: true, range: { key: utf8("b"), rangeEnd: undefined } });
    bench.create();
    bench.received();
    bench.fanout.put("a", 11);
    expect(bench.received(1150)).toEqual(["0@11 11", "2@11 11", "1@11"]);
    expect(bench.received(1150)).toEqual(["0@11", "1@11"]);
  });

  it("answers a progress request only when all watchers have started", () => {
    const bench = new Bench();
    bench.stream.receive({ kind: "progress" });
    bench.create();
    expect(bench.received()).toEqual(["0@10 created"]);
    bench.stream.receive({ kind: "progress" });
    expect(bench.received()).toEqual(["-1@10"]);
    bench.create({ startRevision: 12 as Revision });
    bench.stream.receive({ kind: "progress" });
    expect(bench.received()).toEqual(["1@10 created"]);
    bench.fanout.put("x", 11);
    bench.fanout.put("x", 12);
    bench.received();
    bench.stream.receive({ kind: "progress" });
    expect(bench.received()).toEqual(["-1@12"]);
  });

  it("sends progress after events that the client hasn't read yet", () => {
    const bench = new Bench();
    bench.create();
    bench.received();
    bench.reads = false;
    for (const revision of [11, 12]) bench.fanout.put("a", revision);
    bench.received();
    bench.stream.receive({ kind: "progress" });
    expect(bench.received()).toEqual([]);
    bench.reads = true;
    bench.stream.drained();
    expect(bench.received()).toEqual(["0@12 12", "-1@12"]);
  });

  it("writes nothing to a client that doesn't read, and keeps one window for it at most", () => {
    const bench = new Bench();
    bench.create();
    bench.received();
    bench.reads = false;
    const value = "x".repeat(100_000);
    for (let revision = 11; revision < 51; revision += 1) bench.fanout.put("a", revision, value);
    expect(bench.received(2500)).toEqual(["0@11 11"]);
    expect(bench.fanout.hub.unsyncedCount).toBe(1);
    bench.reads = true;
    bench.stream.drained();
    const revisions = bench.received(5000).flatMap((text) => text.split(" ")[1]!.split(",").map(Number));
    expect(revisions).toEqual(Array.from({ length: revisions.length }, (_, at) => 12 + at));
    // The scripted fan-out has no history, so only the events in its window have come.
    expect(revisions.length).toBeGreaterThan(5);
  });

  it("tells how far a client is behind while it doesn't read", () => {
    const bench = new Bench();
    const { watch } = bench.parts.gateway;
    bench.create();
    bench.received();
    bench.reads = false;
    for (let revision = 11; revision <= 15; revision += 1) {
      bench.fanout.put("a", revision, "x");
      bench.received();
    }
    expect(watch.lag).toEqual({ revisions: 4, watchers: 1 });
    bench.reads = true;
    bench.stream.drained();
    expect(watch.lag).toEqual({ revisions: 0, watchers: 0 });
  });

  it("sends the heartbeats of streams that began at different times together", () => {
    const bench = new Bench();
    const { network, subjects, gateway } = bench.parts;
    for (let streams = 0; streams < 30; streams += 1) {
      const sink = { write: () => true, writeShared: () => true, fail: jest.fn() };
      bench.create({}, gateway.watch.open(sink, false));
      bench.time.advance(33);
    }
    bench.time.advance(2000);
    const moments: number[] = [];
    network.connect("observer").subscribe(subjects.watchControl(7n), () => moments.push(bench.time.now()));
    bench.time.advance(1000);
    expect(moments).toHaveLength(30);
    expect(new Set(moments.map((ms) => Math.round(ms / 20))).size).toBe(2);
  });

  it("ends a stream that requires a leader after three checks without one", () => {
    const bench = new Bench({ requireLeader: true });
    bench.create();
    bench.received();
    for (const node of bench.parts.nodes) node.follows(undefined, 6);
    bench.received(2500);
    expect(bench.failure).toBeUndefined();
    bench.received(1000);
    expect(bench.failure).toMatchObject({ code: "no-leader" });
    const fail = jest.fn();
    expect(
      bench.parts.gateway.watch.open({ write: () => true, writeShared: () => true, fail }, true),
    ).toBeUndefined();
    expect(fail).toHaveBeenCalledTimes(1);
  });

  it("keeps a stream that requires a leader through the first election after a start", () => {
    const bench = new Bench({ requireLeader: true, isElected: false });
    expect(bench.failure).toBeUndefined();
    bench.create({ startRevision: 11 as Revision });
    const early = bench.received(1500);
    bench.parts.nodes[0].leads(5);
    early.push(...bench.received(3000));
    bench.fanout.put("a", 11);
    expect([...early, ...bench.received()]).toEqual(["0@10 created", "0@11 11"]);
    expect(bench.failure).toBeUndefined();
  });

  it("refuses streams that require a leader if the first election doesn't end", () => {
    const bench = new Bench({ requireLeader: true, isElected: false });
    bench.received(3100);
    expect(bench.failure).toMatchObject({ code: "no-leader" });
    const sink = { write: () => true, writeShared: () => true, fail: jest.fn() };
    expect(bench.parts.gateway.watch.open(sink, true)).toBeUndefined();
  });

  it.each([
    [false, "no-fanout"],
    [true, "no-fanout-told"],
  ])(
    "ends a stream that no fan-out serves while the cluster works (requires a leader: %s)",
    (requireLeader, code) => {
      const bench = new Bench({ requireLeader });
      bench.create();
      bench.received();
      bench.parts.network.crash("fanout");
      bench.received(7000);
      expect(bench.failure).toBeUndefined();
      bench.received(5000);
      expect(bench.failure).toMatchObject({ code });
    },
  );

  it("keeps a stream without a fan-out while the cluster is away, too", () => {
    const bench = new Bench();
    bench.create();
    bench.received();
    bench.parts.network.crash("fanout");
    for (const { options } of bench.parts.nodes) bench.parts.network.crash(`node-${options.member}`);
    bench.received(60_000);
    expect(bench.failure).toBeUndefined();
  });

  it.each([
    [false, "no-fanout"],
    [true, "no-fanout-told"],
  ])(
    "ends a stream whose fan-out is cut off while the cluster works (requires a leader: %s)",
    (requireLeader, code) => {
      const bench = new Bench({ requireLeader });
      bench.create();
      bench.received();
      bench.fanout.isCutOff = true;
      bench.received(3500);
      expect(bench.failure).toBeUndefined();
      bench.received(2500);
      expect(bench.failure).toMatchObject({ code });
    },
  );

  it("moves a stream away from a fan-out that is cut off while the cluster works, and goes on after its last event", () => {
    const bench = new Bench();
    bench.create();
    bench.received();
    bench.fanout.put("a", 11);
    bench.fanout.isCutOff = true;
    bench.received(2500);
    expect(bench.fanout.requestedRevisions.slice(0, 2)).toEqual([[0], [12]]);
    bench.fanout.isCutOff = false;
    bench.fanout.put("a", 12);
    expect([bench.received(10_000), bench.failure]).toEqual([["0@12 12"], undefined]);
  });

  it("doesn't count a fan-out that is cut off as serving watches, unless there is no leader at all", () => {
    const bench = new Bench();
    const verdicts: unknown[] = [];
    const check = (): void => {
      bench.parts.gateway.watch.probe.check((fault) => verdicts.push(fault));
      bench.received(5000);
    };
    check();
    bench.fanout.isCutOff = true;
    check();
    bench.parts.nodes[0].follows(undefined, 5);
    bench.received();
    check();
    expect(verdicts).toEqual([undefined, "no fan-out serves watches", undefined]);
  });

  it.each([false, true])(
    "names in a catch-up only revisions whose events it has sent (fragments: %s)",
    (fragment) => {
      const bench = new Bench();
      for (let revision = 11; revision <= 16; revision += 1)
        bench.fanout.put("a", revision, "v".repeat(60_000));
      bench.create({ startRevision: 11 as Revision, fragment });
      const [created, ...pieces] = bench.received();
      expect([created, pieces.length > 1]).toEqual(["0@16 created", true]);
      for (const piece of pieces) expect(piece).toMatch(/^0@(\d+) (?:\d+,)*\1$/);
    },
  );

  it("confirms a cancel during a catch-up with the last revision that it has sent", () => {
    const bench = new Bench();
    for (let revision = 11; revision <= 70; revision += 1)
      bench.fanout.put("a", revision, "v".repeat(15_000));
    bench.reads = false;
    bench.create({ startRevision: 11 as Revision, prevKv: true });
    bench.create({ startRevision: 11 as Revision });
    bench.create({ startRevision: 11 as Revision, noDelete: true });
    bench.time.advance(20);
    for (const watchId of [0n, 1n, 2n]) bench.stream.receive({ kind: "cancel", watchId });
    bench.reads = true;
    bench.stream.drained();
    const responses = bench.received();
    const revisions = ["0", "1", "2"].map((id) => {
      const own = responses.filter((text) => text.startsWith(`${id}@`));
      const sent = /(\d+)$/.exec(own.at(-2)!)?.[1] ?? "10";
      expect(own.at(-1)).toBe(`${id}@${sent} canceled`);
      return Number(sent);
    });
    expect(Math.min(...revisions)).toBeLessThan(70);
  });

  it("keeps a stream whose fan-out is cut off with the whole cluster, and hears of the leader 2 s late", () => {
    const bench = new Bench();
    const [node] = bench.parts.nodes;
    bench.create();
    bench.received();
    node.follows(undefined, 5);
    bench.fanout.isCutOff = true;
    bench.received(60_000);
    node.leads(6);
    bench.received(2000);
    bench.fanout.isCutOff = false;
    bench.received(60_000);
    expect(bench.failure).toBeUndefined();
  });

  it("notices by itself that the leader is gone", () => {
    const bench = new Bench({ requireLeader: true });
    bench.received();
    bench.parts.network.crash(`node-${bench.parts.nodes[0].options.member}`);
    bench.received(6000);
    expect(bench.failure).toMatchObject({ code: "no-leader" });
  });

  it("sends each event once and in order after a lost connection", () => {
    const bench = new Bench();
    const { network } = bench.parts;
    bench.create();
    bench.fanout.put("a", 11);
    bench.received();
    network.disconnect("gateway");
    bench.fanout.put("a", 12);
    bench.fanout.put("other", 13);
    expect(bench.received(100)).toEqual([]);
    network.reconnect("gateway");
    bench.fanout.put("a", 14);
    expect(bench.received(3000)).toEqual(["0@14 12,14"]);
    // The new stream continues after the last event that arrived.
    expect(bench.fanout.requestedRevisions).toEqual([[0], [12]]);
  });

  it("ends all streams when the gateway stops", () => {
    const bench = new Bench();
    bench.create();
    bench.received();
    bench.parts.gateway.close();
    expect(bench.failure).toMatchObject({ code: "stopped" });
    bench.received();
    expect(bench.fanout.hub.streamCount).toBe(0);
  });
});

describe("the memory of a watch stream", () => {
  it("includes the fan-out's part of a new watcher until the watcher is created, or the stream ends", () => {
    const bench = new Bench();
    const expected = jest.spyOn(bench.parts.gateway.clientMemory, "reservePending");
    const expectedBytes = () => expected.mock.calls.reduce((sum, [bytes]) => sum + bytes, 0);
    bench.create();
    expect(expectedBytes()).toBe(512 + 3 * "a".length);
    expect(bench.received()).toEqual(["0@10 created"]);
    expect(expectedBytes()).toBe(0);
    bench.create();
    bench.stream.end();
    expect(expectedBytes()).toBe(0);
  });

  it("is limited for the waiting requests of all streams together, and each stream still gets its turn", () => {
    const { gateway } = new Bench().parts;
    const never = { onChange: () => () => undefined, whenCurrent: () => () => undefined } as never;
    const create = { kind: "create", range: { key: utf8("a") } } as Create;
    /** Opens a stream whose requests wait for ever, and sends requests until the stream takes no more. */
    const flood = () => {
      let [isBusy, requests] = [false, 0];
      const sink = {
        write: () => true,
        writeShared: () => true,
        fail: jest.fn(),
        busy: () => (isBusy = true),
      };
      const stream = gateway.watch.open(sink, false, undefined, undefined, never)!;
      for (; !isBusy; requests += 1) stream.receive(create);
      return { stream, requests };
    };
    const floods = Array.from({ length: 19 }, flood);
    expect(floods.map(({ requests }) => requests)).toEqual([...Array(15).fill(1022), 1007, 1, 1, 1]);
    for (const { stream } of floods) stream.end();
    expect(flood().requests).toBe(1022);
  });

  it("is counted with the keys of its watchers, until they or the stream end", () => {
    const bench = new Bench();
    const { clientMemory } = bench.parts.gateway;
    bench.create();
    const before = clientMemory.bytes;
    bench.create({ watchId: 5n, range: { key: new Uint8Array(10_000), rangeEnd: undefined } });
    bench.received();
    expect(clientMemory.bytes).toBeGreaterThan(before + 10_000);
    bench.stream.receive({ kind: "cancel", watchId: 5n });
    expect(clientMemory.bytes).toBe(before);
    bench.stream.end();
    expect(clientMemory.bytes).toBe(0);
  });
});

describe("a watch stream under pressure", () => {
  afterEach(() => jest.restoreAllMocks());

  it("acknowledges a delivery for a canceled watcher, also while others wait for their turn", () => {
    const bench = new Bench();
    bench.create();
    bench.create({ range: { key: utf8("b"), rangeEnd: undefined } });
    bench.received();
    bench.fanout.put("a", 11);
    bench.fanout.put("b", 12, "x".repeat(1_100_000));
    bench.stream.receive({ kind: "cancel", watchId: 1n });
    const add = jest.spyOn(FairScheduler.prototype, "add").mockReturnValueOnce(() => undefined);
    bench.received();
    add.mock.calls[0]![1].run();
    bench.received();
    bench.fanout.put("a", 13);
    expect(bench.received()).toEqual(["0@13 13"]);
  });

  it("serves an election's observer without room in memory", async () => {
    const { parts, time, fanout } = new Bench();
    jest.spyOn(parts.gateway.clientMemory, "findRefusal").mockReturnValue("full");
    const observer = new LeaderWatch(parts.gateway.watch, { requireLeader: false }, jest.fn());
    const next = observer.events({ start: utf8("a"), end: undefined }, 11).next();
    time.advance(20);
    fanout.put("a", 11);
    time.advance(20);
    expect((await next).value).toMatchObject({ type: "put" });
  }, 5000);
});
