import { utf8, VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb } from "@quorate/protocol";
import type { Entry, Role, Term } from "@quorate/raft";
import type { Alarm, AppliedPosition, StoreCondition } from "@quorate/state-machine";
import { SILENT_LOGGER } from "@quorate/telemetry";
import {
  decodeCommandBatch,
  decodeNodeResponse,
  encodeCommandBatch,
  encodeNodeResponse,
  type StoreCapacity,
} from "@quorate/wire";
import type { ApplierMessage } from "../messages/applier-messages";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import type { AutoCompaction } from "./auto-compaction";
import { revisionAges } from "../timeline/revision-spans";
import { SpaceMonitor } from "./space-monitor";

const QUOTA_BYTES = 1_000_000;
const SPACE: AutoCompaction = { mode: "space", keptMs: 60_000 };

function putOf(key: string, bytes: number): Uint8Array {
  const put = etcdserverpb.PutRequest.encode({ key: utf8(key), value: new Uint8Array(bytes) }).finish();
  return encodeCommandBatch([{ kind: "put", bytes: put }]);
}

/** A member in virtual time. Each write replaces the one before it, so everything is history. */
class Bench {
  readonly time = new VirtualTime();
  readonly lines: string[] = [];
  readonly proposals: Extract<RaftMessage, { kind: "propose" }>[] = [];
  readonly space: SpaceMonitor;
  readonly raft = {
    tell: (message: RaftMessage) => void (message.kind === "propose" && this.proposals.push(message)),
  };
  role: Role = "leader";
  room: StoreCapacity | undefined;
  alarms: Alarm[] = [];
  liveBytes = 0;
  reliefRevision: number | undefined;
  compactRevision = -1;
  /** By revision, from 1. */
  readonly writes: { readonly at: number; readonly bytes: number }[] = [{ at: 0, bytes: 0 }];

  /** @param before The same member before a restart. */
  constructor(autoCompaction: AutoCompaction | undefined, before?: Bench) {
    if (before !== undefined) this.writes = before.writes;
    const note = (line: string): void => void this.lines.push(line);
    const dependencies = {
      raft: this.raft,
      view: () =>
        ({ raft: { role: this.role, term: 7 }, condition: { alarms: this.alarms } }) as unknown as NodeView,
      liveBytes: () => this.liveBytes,
      freeSpaceChanged: (room: () => StoreCapacity) => void (this.room = room()),
      historyAges: revisionAges(
        before?.writes.map(({ at }, index) => [index + 1, index + 1, at, at] as const) ?? [],
        before?.time.now() ?? 0,
      ),
      clock: this.time,
      logger: { ...SILENT_LOGGER, info: note, warn: note },
    };
    this.space = new SpaceMonitor({ quotaBytes: QUOTA_BYTES, autoCompaction }, dependencies, this.store);
    this.space.start();
  }

  get store(): { position: AppliedPosition; condition: StoreCondition } {
    const { compactRevision, alarms, writes, reliefRevision } = this;
    const storedBytes = writes.slice(Math.max(0, compactRevision)).reduce((sum, { bytes }) => sum + bytes, 0);
    return {
      position: { revision: writes.length, compactRevision } as AppliedPosition,
      condition: { storedBytes, alarms, reliefRevision } as unknown as StoreCondition,
    };
  }

  /** Writes once a second, and carries out the compactions that the member proposes. */
  run(seconds: number, bytes: number, key = (_at: number) => "/jobs/report"): void {
    const applier = this.space.withKeySampling({ tell: () => undefined });
    for (let at = 0; at < seconds; at += 1) {
      this.time.advance(1000);
      const entries = [{ type: "command", data: putOf(key(at), bytes) } as Entry];
      applier.tell({ kind: "apply", entries } as unknown as ApplierMessage);
      this.writes.push({ at: this.time.now(), bytes });
      this.space.applied(this.store);
      this.space.tick();
      for (const { data } of this.proposals.splice(0))
        for (const command of decodeCommandBatch(data))
          if (command.kind === "compact") this.compact(command.request.revision);
    }
  }

  compact(revision: number): void {
    const { condition } = this.store;
    this.compactRevision = revision;
    this.space.applied({ ...this.store, condition });
    this.space.compacted({ kind: "store-compacted", ...this.store, freedRevision: revision as Revision });
  }

  /** @returns Whether the proposal of a gateway gets to Raft. */
  admits(bytes: number): boolean {
    let refusal: unknown;
    const requester = {
      respond: (response: Uint8Array) => void (refusal = decodeNodeResponse(response)),
      span: undefined,
    };
    this.space
      .withAdmissionControl(this.raft)
      .tell({ kind: "propose", expectedTerm: 7 as Term, data: putOf("k", bytes), requester });
    if (refusal !== undefined) expect(refusal).toMatchObject({ refusal: { reason: "overloaded" } });
    return refusal === undefined;
  }
}

describe("the mode space", () => {
  it("keeps the store near three quarters of the quota, and warns of nothing", () => {
    const bench = new Bench(SPACE);
    bench.run(150, 5000);
    for (let round = 0; round < 50; round += 1) {
      bench.run(7, 5000);
      expect(bench.store.condition.storedBytes).toBeGreaterThan(0.68 * QUOTA_BYTES);
      expect(bench.store.condition.storedBytes).toBeLessThanOrEqual(0.75 * QUOTA_BYTES);
    }
    expect(bench.lines).toEqual([]);
  });

  it("compacts for a prefix whose quota is short of history, once that is old enough", () => {
    const bench = new Bench(SPACE);
    bench.run(20, 10);
    bench.reliefRevision = 15;
    bench.run(39, 10);
    expect(bench.compactRevision).toBe(-1);
    bench.run(60, 10);
    expect(bench.compactRevision).toBe(15);
  });

  it("never compacts younger history, and tells gateways how long they must wait", () => {
    const bench = new Bench(SPACE);
    bench.run(45, 20_000);
    expect(bench.compactRevision).toBe(-1);
    expect(bench.room).toEqual({
      quotaBytes: QUOTA_BYTES,
      keptMs: 60_000,
      revision: 46,
      freeBytes: 100_000,
      historyBytes: 900_000,
      waitMs: 18_000,
    });
    bench.run(20, 0);
    expect(bench.writes[bench.compactRevision - 1]!.at).toBe(5000);
  });

  it("compacts at once as a new leader, and never as a follower", () => {
    const bench = new Bench(SPACE);
    bench.role = "follower";
    bench.run(170, 5000);
    expect(bench.compactRevision).toBe(-1);
    bench.role = "leader";
    bench.run(1, 0);
    expect(bench.store.condition.storedBytes).toBeLessThanOrEqual(0.7 * QUOTA_BYTES);
  });

  it("knows after a restart which history is old enough", () => {
    const before = new Bench(SPACE);
    before.role = "follower";
    before.run(70, 13_000);
    const bench = new Bench(SPACE, before);
    bench.run(1, 0);
    expect(bench.writes[bench.compactRevision - 1]!.at).toBe(10_000);
  });

  it("adds nothing to the compactions of a client that keep the store small", () => {
    const bench = new Bench(SPACE);
    for (let round = 1; round <= 5; round += 1) {
      bench.run(70, 5000);
      expect(bench.compactRevision).toBe(round === 1 ? -1 : 70 * (round - 2) + 1);
      bench.compact(70 * (round - 1) + 1);
    }
  });

  it("proposes a compaction again after two seconds without a response", () => {
    const bench = new Bench(SPACE);
    bench.run(40, 20_000);
    const counts = [60_000, 1900, 100].map(
      (ms) => (bench.time.advance(ms), bench.space.tick(), bench.proposals.length),
    );
    expect(counts).toEqual([1, 1, 2]);
  });

  it("refuses the proposals that would fill the store with history, counting those on their way", () => {
    const bench = new Bench(SPACE);
    bench.run(40, 20_000);
    expect([100_000, 100_000, 1000].map((bytes) => bench.admits(bytes))).toEqual([true, false, true]);
    bench.space.onResponses();
    bench.proposals[0]!.requester.respond(encodeNodeResponse({ kind: "results", results: [] }));
    expect(bench.admits(100_000)).toBe(false);
    bench.space.applied(bench.store);
    expect(bench.admits(100_000)).toBe(true);
  });

  it("refuses no proposal once NOSPACE is active", () => {
    const bench = new Bench(SPACE);
    bench.run(40, 20_000);
    expect(bench.admits(200_000)).toBe(false);
    bench.alarms = [{ type: "no-space", memberId: 1n }];
    expect(bench.admits(200_000)).toBe(true);
  });

  it("keeps the end of the store for small proposals", () => {
    const bench = new Bench(SPACE);
    bench.run(46, 20_000);
    expect([10_000, 500].map((bytes) => bench.admits(bytes))).toEqual([false, true]);
  });

  it("lets a proposal reach the quota if current keys fill the store", () => {
    const bench = new Bench(SPACE);
    bench.liveBytes = 790_000;
    bench.run(40, 20_000);
    expect(bench.admits(300_000)).toBe(true);
  });
});

describe("the log", () => {
  it("warns early and a few times if nobody compacts, with the time, the key and the flag", () => {
    const bench = new Bench(undefined);
    bench.run(990, 1000);
    expect(bench.lines[0]).toBe(
      "98.6 KiB of the quota of 976.6 KiB are used; at this pace the store is full in 15 minutes; most written bytes go to /jobs/report. " +
        "Automatic compaction is off, and no client has compacted lately. Start the members with --auto-compaction-mode space.",
    );
    expect(bench.lines).toHaveLength(4);
  });

  it("doesn't warn of the growth between the compactions of a client", () => {
    const bench = new Bench(undefined);
    for (let round = 0; round < 4; round += 1) {
      bench.compact(bench.writes.length);
      bench.run(60, 5000);
    }
    expect(bench.lines).toEqual([]);
  });

  it("tells the time at the latest pace, and none once the store has stopped growing", () => {
    const bench = new Bench(undefined);
    bench.run(1000, 100);
    bench.run(10, 10_000);
    expect(bench.space.status).toEqual({ compaction: "off", keptBytes: 200_000, secondsLeft: 80 });
    bench.run(300, 0);
    expect(bench.space.status.secondsLeft).toBeUndefined();
  });

  it("names the prefix that most writes share, or none", () => {
    const bench = new Bench(undefined);
    bench.run(100, 2000, (at) => (at % 4 === 0 ? "/other" : `/registry/events/${at}`));
    expect(bench.space.growingPrefix).toBe("/registry/events/");
    bench.run(100, 2000, (at) => `/${at}/key`);
    expect(bench.space.growingPrefix).toBeUndefined();
  });

  it("has one line for each alarm that is raised or cleared", () => {
    const bench = new Bench(undefined);
    const [full, corrupt] = [
      { type: "no-space", memberId: 1n },
      { type: "corrupt", memberId: 2n },
    ] as [Alarm, Alarm];
    for (const alarms of [[full], [{ ...full }], [full, corrupt], []]) {
      bench.alarms = alarms;
      bench.run(1, 0);
    }
    expect(bench.lines.map((line) => line.split(":")[0])).toEqual([
      "alarm NOSPACE is raised",
      "alarm CORRUPT is raised",
      "alarm NOSPACE is cleared",
      "alarm CORRUPT is cleared",
    ]);
  });
});
