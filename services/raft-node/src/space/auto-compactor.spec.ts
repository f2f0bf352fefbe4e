import { VirtualTime } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { Role, Term } from "@quorate/raft";
import type { Command } from "@quorate/state-machine";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { decodeCommandBatch, encodeNodeResponse, type NodeResponse } from "@quorate/wire";
import { createCompactionSchedule, type ScheduledCompaction } from "./auto-compaction";
import { Ticker } from "../messages/ticker";
import { AutoCompactor } from "./auto-compactor";
import type { NodeView, RaftMessage } from "../messages/raft-messages";

const SUCCESS: NodeResponse = { kind: "results", results: [{ ok: true, bytes: new Uint8Array(0) }] };

/** A member's compactor in virtual time. The store gets one revision per second. */
class Bench {
  readonly time = new VirtualTime();
  readonly proposals: Extract<RaftMessage, { kind: "propose" }>[] = [];
  role: Role = "leader";
  term = 7 as Term;
  compactRevision = -1;
  /** The response to a proposal. `undefined`: no response comes. */
  outcome: NodeResponse | undefined = SUCCESS;

  constructor(wanted: ScheduledCompaction) {
    const schedule = createCompactionSchedule(wanted, this.time.now());
    const compactor = new AutoCompactor({
      schedule,
      clock: this.time,
      logger: SILENT_LOGGER,
      view: () => this.#view(),
      raft: {
        tell: (message) => {
          if (message.kind !== "propose") throw new Error(`unexpected ${message.kind}`);
          this.proposals.push(message);
          if (this.outcome !== undefined) message.requester.respond(encodeNodeResponse(this.outcome));
        },
      },
    });
    const tick = (): void => compactor.tick();
    tick();
    new Ticker({ intervalMs: schedule.everyMs }, { clock: this.time, scheduler: this.time, tick }).start();
  }

  /** Returns the revisions of the compactions that are proposed within the next `seconds`. */
  compactedWithin(seconds: number): number[] {
    const before = this.proposals.length;
    this.time.advance(seconds * 1000);
    const commands: Command[] = this.proposals.slice(before).flatMap(({ data }) => decodeCommandBatch(data));
    return commands.map((command) => (command.kind === "compact" ? command.request.revision : NaN));
  }

  #view(): NodeView {
    const revision = Math.floor(this.time.now() / 1000) + 1;
    const position = { revision: revision as Revision, compactRevision: this.compactRevision as Revision };
    return { raft: { role: this.role, term: this.term }, position } as NodeView;
  }
}

const PERIODIC: ScheduledCompaction = { mode: "periodic", periodMs: 100_000 };
const BY_REVISION: ScheduledCompaction = { mode: "revision", revisions: 50, everyMs: 300_000 };

describe("AutoCompactor", () => {
  it("compacts each period to the revision of one period ago, in the term that it leads", () => {
    const bench = new Bench(PERIODIC);
    expect(bench.compactedWithin(99)).toEqual([]);
    expect(bench.compactedWithin(101)).toEqual([1, 101]);
    expect(bench.proposals.map(({ expectedTerm }) => expectedTerm)).toEqual([7, 7]);
  });

  it("keeps the last revisions, and checks every five minutes", () => {
    expect(new Bench(BY_REVISION).compactedWithin(650)).toEqual([251, 551]);
  });

  it("proposes nothing unless it leads, but records revisions before that", () => {
    const bench = new Bench(PERIODIC);
    bench.role = "follower";
    expect(bench.compactedWithin(455)).toEqual([]);
    bench.role = "leader";
    expect(bench.compactedWithin(10)).toEqual([361]);
  });

  it.each<[string, NodeResponse | undefined]>([
    ["refused", { kind: "refused", refusal: { reason: "overloaded", term: 7 as Term, leader: undefined } }],
    ["silent", undefined],
    ["failed", { kind: "results", results: [{ ok: false, failure: { code: "internal", detail: "" } }] }],
  ])("tries again at the next tick after an attempt that was %s", (_how, outcome) => {
    const bench = new Bench(PERIODIC);
    bench.outcome = outcome;
    expect(bench.compactedWithin(125)).toEqual([1, 11, 21]);
    bench.outcome = SUCCESS;
    expect(bench.compactedWithin(100)).toEqual([31]);
  });

  it("counts the compaction of a client as its own", () => {
    const bench = new Bench(PERIODIC);
    bench.outcome = {
      kind: "results",
      results: [{ ok: false, failure: { code: "compacted", detail: "" } }],
    };
    expect(bench.compactedWithin(195)).toEqual([1]);
    bench.compactRevision = 150;
    expect(bench.compactedWithin(100)).toEqual([]);
  });
});
