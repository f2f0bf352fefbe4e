import { seededPrng, VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import {
  crcChainHash,
  Raft,
  RAFT_DEFAULTS,
  type Entry,
  type LogIndex,
  type MemberId,
  type Term,
} from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type AppliedPosition } from "@quorate/state-machine";
import { MemoryAnchorDisk } from "../../../../libs/storage/testing/memory-anchor";
import { MemoryLogDisk, MemoryLogStorage } from "../../../../libs/storage/testing/memory-log-storage";
import { SlottedAnchor } from "@quorate/storage";
import { decodeCommandBatch, encodeCommandBatch } from "@quorate/wire";
import { AnchorWriter } from "../log/anchor-writer";
import { LogWriterActor } from "../log/log-writer-actor";
import type { LogWriterReport } from "../messages/log-writer-messages";
import { SpaceAlarm } from "../space/space-alarm";
import { RaftActor } from "./raft-actor";
import type { LeadershipChange, RaftMessage } from "../messages/raft-messages";

const SELF = 1n as MemberId;
const QUOTA = 10_000;

/** The only member of a cluster, with a log in memory. The bench collects the messages to the applier. */
class Bench {
  readonly entries: Entry[] = [];
  leadership: LeadershipChange | undefined;
  readonly #actor: RaftActor;
  readonly #logWriter: LogWriterActor;
  #reports: LogWriterReport[] = [];

  constructor(storedBytes: number) {
    const identity = {
      clusterId: 9n,
      clusterName: "c",
      memberId: SELF,
      memberName: "n1",
      directoryId: "d",
    };
    const configuration = { incoming: [SELF], outgoing: [], learners: [] };
    const options = { tailBytesMax: 1 << 20 };
    const storage = MemoryLogStorage.create(new MemoryLogDisk(), { identity, configuration }, options);
    const clock = new VirtualTime();
    this.#logWriter = new LogWriterActor(
      { compactionEntriesMax: 10, compactionPauseMs: 10 },
      {
        storage,
        anchor: new AnchorWriter(
          { lagMsMax: 100, lagEntriesMax: 1000, strict: false },
          { anchor: SlottedAnchor.open(new MemoryAnchorDisk()), storage, clock },
        ),
        reports: { tell: (report) => void (report.kind === "begun" || this.#reports.push(report)) },
        clock,
      },
    );
    const { hardState } = storage.start;
    this.#logWriter.receive({ kind: "begin", incarnation: 1, hardState, repairTarget: undefined });
    const condition = { storedBytes, alarms: [], isAuthEnabled: false, authVersion: 2 };
    const position = { index: 0, term: 0, revision: 1, compactRevision: -1, effectHash: 0 };
    this.#actor = new RaftActor(
      {
        applyBacklogMax: 100,
        readsMax: 100,
        diskStallTicks: 10,
        clusterId: identity.clusterId,
        initialMembers: [],
      },
      {
        raft: new Raft(
          { ...RAFT_DEFAULTS, memberId: SELF },
          { ...storage.start, applied: 0 as LogIndex },
          { prng: seededPrng(1), chainHash: crcChainHash },
        ),
        clock,
        wallClock: () => 0,
        peers: { send: () => undefined },
        snapshots: { fetch: () => undefined, discard: () => undefined },
        queryWitness: () => undefined,
        stateReplaced: () => undefined,
        onLogLossDetected: () => undefined,
        repaired: () => undefined,
        logWriter: { tell: (message) => this.#logWriter.receive(message) },
        applier: {
          tell: (message) => void (message.kind === "apply" && this.entries.push(...message.entries)),
        },
        lessor: { handle: () => undefined },
        quota: new SpaceAlarm(
          { memberId: SELF, quotaBytes: QUOTA, alarmClearing: "auto" },
          { raft: { tell: () => undefined }, condition },
        ),
        leadershipChanged: (leadership) => void (this.leadership = leadership),
        diskStalled: () => undefined,
        membershipApplied: () => undefined,
        position: position as AppliedPosition,
        membership: EMPTY_MEMBERSHIP,
        condition,
      },
    );
  }

  /** Handles the messages in one turn, and then writes the log until no effects are left. */
  tell(...messages: readonly RaftMessage[]): void {
    for (let next: readonly RaftMessage[] = messages; next.length > 0;) {
      this.#reports = [];
      for (const message of next) this.#actor.receive(message);
      this.#actor.turnEnded();
      this.#logWriter.turnEnded();
      next = this.#reports.filter((report) => report.kind !== "scrubbed");
    }
  }

  /** Handles a message without ending the turn. */
  receive(message: RaftMessage): void {
    this.#actor.receive(message);
  }

  lead(): this {
    while (this.leadership?.role !== "leader") this.tell({ kind: "tick" });
    return this;
  }

  put(valueBytes: number): RaftMessage {
    const request = { key: new Uint8Array(1), value: new Uint8Array(valueBytes) };
    const bytes = etcdserverpb.PutRequest.encode(request).finish();
    const data = encodeCommandBatch([{ kind: "put", bytes }]);
    const requester = { respond: () => undefined, span: undefined };
    return { kind: "propose", expectedTerm: this.leadership!.term, data, requester };
  }

  /** The kinds of all committed commands, in order. */
  get committed(): string[] {
    return this.entries
      .filter(({ type }) => type === "command")
      .flatMap(({ data }) => decodeCommandBatch(data).map(({ kind }) => kind));
  }
}

describe("RaftActor", () => {
  it("puts the alarm into the log directly before the write that would reach the quota", () => {
    const bench = new Bench(QUOTA - 1000).lead();
    bench.tell(bench.put(1), bench.put(2000), bench.put(1));
    expect(bench.committed).toEqual(["put", "alarm", "put", "put"]);
  });

  it("proposes nothing else while there is space", () => {
    const bench = new Bench(0).lead();
    bench.tell(bench.put(1), bench.put(2000));
    expect(bench.committed).toEqual(["put", "put"]);
  });

  it("confirms its leadership only with a round that begins after the request, and only for its own term", () => {
    const bench = new Bench(0).lead();
    const { term } = bench.leadership!;
    const told: (LogIndex | undefined)[] = [];
    const settled = (index: LogIndex | undefined): void => void told.push(index);
    bench.receive({ kind: "confirm", term, settled });
    expect(told).toEqual([]); // the round is sent at the end of the turn
    bench.tell({ kind: "tick" });
    expect(told).toEqual([1]);
    bench.receive({ kind: "confirm", term: (term + 1) as Term, settled });
    expect(told).toEqual([1, undefined]);
  });
});
