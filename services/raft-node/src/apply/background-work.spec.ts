import { utf8, VirtualTime } from "@quorate/base";
import { NO_LEASE, type Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import { STATE_COLUMNS, StateMachine, type Command, type StateColumn } from "@quorate/state-machine";
import { MemoryDisk, MemoryKeyValueStore } from "@quorate/storage";
import { decodeCommand, decodeNodeResponse, ResponseEncoder, type MaintenanceQuery } from "@quorate/wire";
import { QueueCensus } from "../disk/queue-census";
import { ThreadMeters } from "../meters/thread-meters";
import { BackgroundPace } from "../disk/background-pace";
import { BackgroundWork, type BackgroundWorkDependencies } from "./background-work";

const TERM = 3 as Term;
const PAUSE_MS = 10;

/** The background work of an applier. The spec plays the rest of the applier. */
class Bench {
  readonly time = new VirtualTime();
  readonly store: MemoryKeyValueStore<StateColumn>;
  readonly queues = new QueueCensus();
  stateMachine: StateMachine;
  readonly reports: Parameters<BackgroundWorkDependencies["reports"]["tell"]>[0][] = [];
  readonly work: BackgroundWork;
  readonly responses = { neededRevision: Infinity };
  /**
   * How often a step has followed without a rest. Such a step takes as long as a rest here, so that a spec
   * can come between two.
   */
  promptSteps = 0;
  readonly background = new BackgroundPace(
    { stepPauseMs: PAUSE_MS },
    {
      clock: this.time,
      scheduler: { post: (step) => void ((this.promptSteps += 1), this.time.setTimer(PAUSE_MS, step)) },
    },
  );
  #nextId = 1;

  constructor(
    readonly disk = new MemoryDisk<StateColumn>(STATE_COLUMNS),
    pace?: { quotaBytes: number; phase: number },
  ) {
    this.store = new MemoryKeyValueStore<StateColumn>(disk);
    this.stateMachine = new StateMachine({}, { view: this.store, onKey: this.queues.sawKey });
    this.work = new BackgroundWork(
      { rowsPerStep: 4, stepPauseMs: PAUSE_MS, pace },
      {
        state: this,
        responses: this.responses,
        encoder: new ResponseEncoder({ clusterId: 1n, memberId: 2n }),
        reports: { tell: (report) => void this.reports.push(report) },
        clock: this.time,
        background: this.background,
        meters: new ThreadMeters(),
      },
    );
    this.time.advance(PAUSE_MS);
  }

  reload(): void {
    this.stateMachine = new StateMachine({}, { view: this.store, onKey: this.queues.sawKey });
  }

  apply(...commands: Command[]): void {
    const batch = this.store.batch();
    this.stateMachine.apply([{ index: this.stateMachine.position.index + 1, term: TERM, commands }], batch);
    batch.write({ sync: false });
  }

  overwrite(times: number): this {
    for (let at = 0; at < times; at += 1) this.apply(put("k", `${at}`));
    return this;
  }

  compact(revision: number): void {
    this.apply({ kind: "compact", request: { revision: revision as Revision, physical: true } });
    this.work.compact();
  }

  ask(query: MaintenanceQuery, timeoutMs = 60_000): number {
    const id = this.#nextId;
    this.#nextId += 1;
    this.work.handleQuery({ kind: "maintenance", id, raftTerm: TERM, query, timeoutMs });
    return id;
  }

  awaitCompacted(revision: number, timeoutMs?: number): number {
    return this.ask({ kind: "compacted", revision: revision as Revision }, timeoutMs);
  }

  /** The response to a request: bytes, or an error. */
  respond(id: number): Uint8Array | string | undefined {
    const results = this.reports.filter((report) => report.kind === "maintenance-answer");
    const report = results.find((each) => each.id === id);
    if (report === undefined) return undefined;
    const response = decodeNodeResponse(report.bytes);
    if (response.kind === "refused") return response.refusal.reason;
    const [result] = response.results;
    return result!.ok ? result!.bytes : result!.failure.code;
  }

  hash(id: number): { hash: number; compacted: number; upTo: number } | undefined {
    const bytes = this.respond(id);
    if (!(bytes instanceof Uint8Array)) return undefined;
    const { hash, compactRevision, hashRevision } = etcdserverpb.HashKVResponse.decode(bytes);
    return { hash, compacted: saturatingNumber(compactRevision), upTo: saturatingNumber(hashRevision) };
  }

  get historyRows(): number {
    using rows = this.store.scan("history", new Uint8Array(0), undefined);
    let count = 0;
    while (rows.next() !== undefined) count += 1;
    return count;
  }
}

function put(key: string, value: string): Command {
  const request = { prevKv: false, ignoreValue: false, ignoreLease: false, lease: NO_LEASE };
  return { kind: "put", request: { ...request, key: utf8(key), value: utf8(value) } };
}

describe("BackgroundWork", () => {
  it("delays a paced compaction until somebody waits for it, and hashes as other members do meanwhile", () => {
    const [paced, other] = [new Bench(undefined, { quotaBytes: Infinity, phase: 1 }), new Bench()];
    const [hash, otherHash] = [paced, other].map((bench) => {
      bench.overwrite(20).compact(21);
      bench.work.onApplied();
      const id = bench.ask({ kind: "hash-kv", revision: 21 as Revision });
      bench.time.advance(300);
      return bench.hash(id);
    });
    expect([hash, paced.historyRows > 0, other.historyRows]).toEqual([otherHash ?? "a hash", true, 0]);
    const waiter = paced.awaitCompacted(21);
    paced.time.advance(100);
    expect([paced.respond(waiter), paced.historyRows]).toEqual([new Uint8Array(0), 0]);
  });

  it("compacts in small steps with pauses, and then answers the waiting requests", () => {
    const bench = new Bench().overwrite(20);
    const waiter = bench.awaitCompacted(21);
    bench.compact(21);
    const seen: number[] = [];
    while (bench.respond(waiter) === undefined) {
      seen.push(bench.historyRows);
      bench.time.advance(PAUSE_MS);
    }
    expect(seen[0]).toBe(19);
    expect(seen.length).toBeGreaterThan(8);
    expect(bench.historyRows).toBe(0);
  });

  it.each([
    ["goes on at once on an idle member", 0, true],
    ["rests after each step while clients come", 10, false],
  ])("%s", (_what, requests, isPrompt) => {
    const bench = new Bench().overwrite(20);
    bench.time.advance(1000);
    bench.promptSteps = 0;
    bench.background.recordRequests(requests);
    const id = bench.ask({ kind: "hash-kv", revision: 0 as Revision });
    bench.time.advance(199);
    expect(bench.hash(id)).toBeDefined();
    expect(bench.promptSteps > 0).toBe(isPrompt);
  });

  it("doesn't spin on an idle member while a response holds the compaction up", () => {
    const bench = new Bench().overwrite(20);
    bench.responses.neededRevision = 3;
    bench.compact(21);
    bench.time.advance(1000);
    bench.promptSteps = 0;
    bench.time.advance(1000);
    expect([bench.promptSteps, bench.stateMachine.physicallyCompacted]).toEqual([0, 3]);

    bench.responses.neededRevision = Infinity;
    bench.time.advance(1000);
    expect(bench.stateMachine.physicallyCompacted).toBe(21);
  });

  it("reports the stored bytes after each step, before it answers the waiting requests", () => {
    const bench = new Bench().overwrite(20);
    bench.awaitCompacted(21);
    bench.compact(21);
    bench.time.advance(1000);
    const sizes = bench.reports.flatMap((report) =>
      report.kind === "store-compacted" ? [report.condition.storedBytes] : [],
    );
    expect(sizes.length).toBeGreaterThan(8);
    expect(sizes).toEqual([...sizes].sort((a, b) => b - a));
    expect(sizes.at(-1)).toBe(bench.stateMachine.condition.storedBytes);
    expect(bench.reports.at(-1)!.kind).toBe("maintenance-answer");
  });

  it("does not answer before a compaction survives a power loss", () => {
    const bench = new Bench().overwrite(5);
    const waiter = bench.awaitCompacted(6);
    bench.compact(6);
    bench.time.advance(1000);
    expect(bench.respond(waiter)).toHaveLength(0);
    expect(bench.disk.unsyncedBatches).toBe(0);
  });

  it("answers at once if the revision is compacted already", () => {
    const bench = new Bench().overwrite(5);
    bench.compact(6);
    bench.time.advance(1000);
    expect(bench.respond(bench.awaitCompacted(4))).toHaveLength(0);
  });

  it("goes on after a restart", () => {
    const first = new Bench().overwrite(20);
    first.compact(21);
    first.time.advance(2 * PAUSE_MS);
    expect(first.historyRows).toBeGreaterThan(0);
    first.disk.crash(first.disk.unsyncedBatches);
    const second = new Bench(first.disk);
    second.time.advance(1000);
    expect(second.historyRows).toBe(0);
  });

  it("hashes the store as it is when the hash begins, while writes and compaction go on", () => {
    const bench = new Bench().overwrite(20);
    const before = bench.ask({ kind: "hash-kv", revision: 0 as Revision });
    bench.time.advance(2 * PAUSE_MS);
    bench.apply(put("other", "x"));
    bench.compact(15);
    const after = bench.ask({ kind: "hash-kv", revision: 21 as Revision });
    const whole = bench.ask({ kind: "hash" });
    bench.time.advance(10_000);
    expect(bench.hash(before)).toMatchObject({ compacted: -1, upTo: 21 });
    expect(bench.hash(after)).toMatchObject({ compacted: 15, upTo: 21 });
    expect(bench.respond(whole)).toBeInstanceOf(Uint8Array);
    expect(bench.historyRows).toBe(6);

    const calm = new Bench().overwrite(20);
    const expected = calm.ask({ kind: "hash-kv", revision: 0 as Revision });
    calm.time.advance(10_000);
    expect(bench.hash(before)).toEqual(calm.hash(expected));
  });

  it("reports why there is no hash of a revision", () => {
    const bench = new Bench().overwrite(5);
    bench.compact(4);
    const ids = [3, 4, 7].map((revision) => bench.ask({ kind: "hash-kv", revision: revision as Revision }));
    bench.time.advance(1000);
    expect(bench.respond(ids[0]!)).toBe("compacted");
    expect(bench.hash(ids[1]!)).toBeDefined();
    expect(bench.respond(ids[2]!)).toBe("future-revision");
  });

  it("refuses hashes beyond the limit, and gives up hashes whose time is over", () => {
    const bench = new Bench().overwrite(100);
    const ids = Array.from({ length: 9 }, () => bench.ask({ kind: "hash-kv", revision: 0 as Revision }, 50));
    expect(bench.respond(ids.at(-1)!)).toBe("overloaded");
    bench.time.advance(500);
    expect(bench.reports).toHaveLength(9);
    const last = bench.ask({ kind: "hash-kv", revision: 0 as Revision });
    bench.time.advance(1000);
    expect(bench.hash(last)).toBeDefined();
  });

  it("gets the same hash of the key-values at a revision before and after a compaction", () => {
    const bench = new Bench().overwrite(5);
    const asked = () => {
      const id = bench.ask({ kind: "hash-state", revision: 4 as Revision });
      bench.time.advance(1000);
      return bench.hash(id);
    };
    const before = asked()!;
    expect(before.upTo).toBe(4);
    bench.compact(4);
    bench.time.advance(1000);
    expect(asked()).toEqual({ ...before, compacted: 4 });
    const batch = bench.store.batch();
    batch.del("latest", utf8("k"));
    batch.write({ sync: false });
    const { revision } = bench.stateMachine.position;
    const [whole, corrupt] = [new Bench().overwrite(5), bench].map((each) => {
      const id = each.ask({ kind: "hash-state", revision });
      each.time.advance(1000);
      return each.hash(id)?.hash;
    });
    expect(corrupt).not.toBe(whole);
  });

  it("ends the wait for a compaction after the timeout", () => {
    const bench = new Bench().overwrite(2);
    const waiter = bench.awaitCompacted(100, 500);
    bench.time.advance(499);
    expect(bench.respond(waiter)).toBeUndefined();
    bench.time.advance(1);
    expect(bench.respond(waiter)).toBe("internal");
  });

  it("answers a request whose hash can't begin, and goes on with the next request", () => {
    const bench = new Bench().overwrite(2);
    jest.spyOn(bench.stateMachine, "hash").mockImplementationOnce(() => {
      throw new TypeError("a bug");
    });
    const [failed, next] = [bench.ask({ kind: "hash" }), bench.ask({ kind: "hash" })];
    bench.time.advance(1000);
    expect(bench.respond(failed)).toBe("internal");
    expect(bench.respond(next)).toBeInstanceOf(Uint8Array);
  });
});

describe("the census of queues", () => {
  const id = (number: number): string => `${number}`.padStart(16, "0");
  const puts = (...keys: string[]): Command[] => keys.map((key) => put(key, ""));

  it("finds queues by new keys and after a restart, and counts their jobs", () => {
    const bench = new Bench();
    bench.apply(...puts("jobs/7", `a/jobs/${id(1).slice(1)}x`, `shop/mails/dead/${id(1)}`));
    bench.apply(...puts(...[2, 3, 4, 5].map((number) => `q/jobs/${id(number)}`)));
    bench.apply(
      ...puts(`q/taken/${id(3)}`, `q/taken/${id(4)}`, `q/delayed/${id(99)}/${id(4)}`, `q/ready/${id(2)}`),
    );
    const readyRevision = bench.stateMachine.position.revision;
    const expected = [
      { name: "q", waiting: 2, delayed: 1, running: 1, dead: 0, readyRevision, dueTime: 99 },
      { name: "shop/mails", waiting: 0, delayed: 0, running: 0, dead: 1 },
    ];
    expect(bench.queues.count(bench.stateMachine)).toEqual(expected);

    const census = new QueueCensus();
    const restarted = new StateMachine({}, { view: bench.store, onKey: census.sawKey });
    while (!restarted.isCounted) restarted.countAhead(4);
    expect(census.count(restarted)).toEqual(expected);
  });

  it("reports a paused queue, also an empty one", () => {
    const bench = new Bench();
    bench.apply(...puts("app/paused", "mails/names/queue/paused"));
    expect(bench.queues.count(bench.stateMachine)).toEqual([
      { name: "mails", waiting: 0, delayed: 0, running: 0, dead: 0, isPaused: true },
    ]);
  });

  it("forgets empty queues to make room for others", () => {
    const bench = new Bench();
    for (let number = 0; number < 200; number += 1) bench.queues.sawKey(utf8(`gone${number}/jobs/${id(1)}`));
    expect(bench.queues.count(bench.stateMachine)).toEqual([]);
    bench.apply(...puts(`q/dead/${id(1)}`));
    expect(bench.queues.count(bench.stateMachine)).toMatchObject([{ name: "q", dead: 1 }]);
  });

  it("reports dead jobs until the last is deleted, however many queues there are", () => {
    const bench = new Bench();
    const names = (start: string, length: number): string[] =>
      Array.from({ length }, (_, at) => `${start}${at}`);
    const deadKey = (name: string): string => `${name}/dead/${id(1)}`;
    bench.apply(...puts(...names("busy", 100).map((name) => `${name}/jobs/${id(1)}`)));
    bench.apply(...puts(...names("bad", 150).map(deadKey)));
    for (const expected of [100, 50, 0]) {
      const queues = bench.queues.count(bench.stateMachine);
      const bad = queues.filter(({ dead }) => dead > 0);
      expect([bad.length, queues.length]).toEqual([expected, 100 + expected]);
      for (const { name } of bad)
        bench.apply(
          decodeCommand({
            kind: "delete-range",
            bytes: etcdserverpb.DeleteRangeRequest.encode({ key: utf8(deadKey(name)) }).finish(),
          }),
        );
    }
  });
});
