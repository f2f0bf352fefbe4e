import { VirtualTime } from "@quorate/base";
import type { MemberId, Role, Term } from "@quorate/raft";
import type { Alarm, AppliedPosition } from "@quorate/state-machine";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { decodeCommandBatch, type IntegrityMessage } from "@quorate/wire";
import type { AlarmClearing } from "../space/space-alarm";
import type { NodeView, RaftMessage } from "../messages/raft-messages";
import { CorruptionMonitor } from "./corruption-monitor";

const [SELF, B, C] = [1n, 2n, 3n] as MemberId[] as [MemberId, MemberId, MemberId];
const WHY = "a block is damaged";

/** The monitor of a member in virtual time. The member leads by default. The spec plays all other members. */
class Bench {
  readonly time = new VirtualTime();
  readonly notes: [MemberId, IntegrityMessage][] = [];
  readonly ownCorruption: string[] = [];
  role: Role = "leader";
  term = 1 as Term;
  voters = [SELF, B, C];
  alarms: Alarm[] = [];
  peers: { member: MemberId; match: number }[] = [];
  readonly monitor: CorruptionMonitor;
  #index = 0;

  constructor(alarmClearing: AlarmClearing = "auto") {
    this.monitor = new CorruptionMonitor(
      { memberId: SELF, incarnation: 7, alarmClearing },
      {
        raft: { tell: (message) => this.#propose(message) },
        peers: { sendIntegrityReport: (to, note) => void this.notes.push([to, note]) },
        view: () => this.#view(),
        clock: this.time,
        logger: SILENT_LOGGER,
        onCorrupt: (why) => void this.ownCorruption.push(why),
      },
    );
    this.tick();
  }

  /** Applies an entry. The effect hash after it is the index times ten. */
  apply(): this {
    this.#index += 1;
    this.monitor.applied({ index: this.#index } as AppliedPosition, [this.#index * 10]);
    return this;
  }

  hear(from: MemberId, index: number, hash: number, incarnation = 1): void {
    this.monitor.receiveReport(from, incarnation, { effects: { index, hash } });
  }

  tick(milliseconds = 500): void {
    this.time.advance(milliseconds);
    this.monitor.tick();
  }

  /** Returns the notes sent since the last call. */
  said(): [MemberId, IntegrityMessage][] {
    return this.notes.splice(0);
  }

  get corrupt(): bigint[] {
    return this.alarms.map(({ memberId }) => memberId);
  }

  /** Applies a proposal: activates or deactivates its alarms. */
  #propose(message: RaftMessage): void {
    if (message.kind !== "propose") throw new Error(`unexpected ${message.kind}`);
    for (const command of decodeCommandBatch(message.data)) {
      if (command.kind !== "alarm") throw new Error(`unexpected ${command.kind}`);
      const { action, memberId } = command.request;
      this.alarms = this.alarms.filter((alarm) => alarm.memberId !== memberId);
      if (action === "activate") this.alarms.push({ type: "corrupt", memberId });
    }
    message.requester.respond(new Uint8Array(0));
  }

  #view(): NodeView {
    const configuration = { incoming: this.voters, outgoing: [], learners: [] };
    const { role, term, alarms, peers } = this;
    const raft = { role, term, established: true, isStateIntact: true, configuration, peers };
    return { raft, condition: { storedBytes: 0, alarms } } as unknown as NodeView;
  }
}

describe("CorruptionMonitor", () => {
  it("does nothing while all members agree, each at its own index", () => {
    const bench = new Bench().apply().apply();
    bench.hear(B, 2, 20);
    bench.hear(C, 1, 10);
    bench.tick();
    expect([bench.said(), bench.alarms, bench.ownCorruption]).toEqual([[], [], []]);
  });

  it("asks all members for the hash at the index where one differs, and tells the minority to fence itself", () => {
    const bench = new Bench().apply().apply();
    bench.hear(B, 2, 99, 4);
    expect(bench.said()).toEqual([[C, { effectsWanted: 2 }]]);
    bench.hear(C, 2, 20);
    const why = expect.stringMatching(/differ at log index 2/) as string;
    expect(bench.said()).toEqual([[B, { receiverCorrupt: { incarnation: 4, why } }]]);
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
  });

  it("doesn't call a member corrupt whose log isn't known to match: it may hold writes that the leader lacks", () => {
    const bench = new Bench().apply().apply();
    bench.peers = [{ member: B, match: 1 }];
    bench.hear(B, 2, 99);
    expect(bench.said()).toEqual([]);
    bench.peers = [{ member: B, match: 2 }];
    bench.hear(B, 2, 99);
    expect(bench.said()).toEqual([[C, { effectsWanted: 2 }]]);
  });

  it("asks again until it is answered", () => {
    const bench = new Bench().apply();
    bench.hear(B, 1, 99);
    bench.said();
    bench.tick();
    expect(bench.said()).toEqual([[C, { effectsWanted: 1 }]]);
  });

  it("fences itself if it is the minority, though it leads", () => {
    const bench = new Bench().apply();
    bench.hear(B, 1, 11);
    bench.hear(C, 1, 11);
    expect(bench.ownCorruption).toEqual([expect.stringMatching(/log index 1/)]);
  });

  it("compares a member that is ahead once it has applied the same index", () => {
    const bench = new Bench().apply();
    bench.hear(B, 2, 99);
    bench.hear(C, 2, 20);
    expect(bench.said()).toEqual([]);
    bench.apply();
    expect(bench.said()).not.toEqual([]);
    bench.hear(C, 2, 20);
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
  });

  it("stops writes with an alarm for member 0 if no majority agrees for long, and clears it once there is one", () => {
    const bench = new Bench().apply();
    bench.hear(B, 1, 99);
    bench.tick();
    expect(bench.alarms).toEqual([]);
    bench.tick(3000);
    expect(bench.corrupt).toEqual([0n]);
    bench.hear(B, 1, 99);
    bench.hear(C, 1, 10);
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
  });

  it("raises a disarmed alarm again at once, until a member is removed", () => {
    const bench = new Bench().apply();
    bench.hear(B, 1, 99);
    bench.tick(4000);
    expect(bench.corrupt).toEqual([0n]);
    bench.alarms = [];
    bench.tick();
    expect(bench.corrupt).toEqual([0n]);
    bench.monitor.membershipApplied([B]);
    bench.alarms = [];
    bench.tick(4000);
    expect(bench.corrupt).toEqual([]);
  });

  it("clears the alarm for member 0 once a check finds all members equal", () => {
    const bench = new Bench().apply();
    bench.monitor.handleVerdict({ kind: "undecided" }, WHY);
    bench.tick();
    expect(bench.corrupt).toEqual([0n]);
    for (const member of [B, C]) bench.hear(member, 1, 10);
    bench.monitor.handleVerdict({ kind: "equal" }, WHY);
    bench.tick();
    expect(bench.corrupt).toEqual([]);
  });

  it("keeps that alarm if the key-values are equal, but the effect hashes are not", () => {
    const bench = new Bench().apply();
    bench.hear(B, 1, 99);
    bench.tick(4000);
    bench.monitor.handleVerdict({ kind: "equal" }, WHY);
    bench.tick();
    expect(bench.corrupt).toEqual([0n]);
  });

  it.each([
    ["raises it again", [SELF, B], [0n]],
    ["leaves it disarmed if it is the only voter", [SELF], []],
  ])("as a new leader that has found the alarm for member 0, %s", (_, voters, alarmed) => {
    const bench = Object.assign(new Bench(), { voters, term: 2 });
    bench.alarms = [{ type: "corrupt", memberId: 0n }];
    bench.tick();
    bench.alarms = [];
    bench.tick();
    expect(bench.corrupt).toEqual(alarmed);
  });

  it("raises the alarm for a member that has reported its own corruption, also under a later leader", () => {
    const bench = new Bench().apply();
    bench.role = "follower";
    bench.tick();
    bench.monitor.receiveReport(B, 4, { senderCorrupt: { incarnation: 4, why: WHY } });
    bench.tick();
    expect(bench.alarms).toEqual([]);
    bench.role = "leader";
    bench.term = 2 as Term;
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
  });

  it("clears the alarm once the member agrees after a restart, and not before", () => {
    const bench = new Bench().apply();
    bench.monitor.receiveReport(B, 4, { senderCorrupt: { incarnation: 4, why: WHY } });
    bench.tick();
    bench.hear(B, 1, 10, 4); // a late message from the time before it ended
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
    bench.hear(B, 1, 99, 5);
    bench.tick();
    expect(bench.corrupt).toEqual([B]);
    bench.hear(B, 1, 10, 5);
    bench.tick();
    expect(bench.corrupt).toEqual([]);
  });

  it("forgets the corruption if another leader has cleared its alarm", () => {
    const bench = new Bench();
    bench.role = "follower";
    bench.monitor.receiveReport(B, 1, { senderCorrupt: { incarnation: 1, why: WHY } });
    bench.tick();
    bench.alarms = [{ type: "corrupt", memberId: B }];
    bench.tick();
    bench.alarms = [];
    bench.role = "leader";
    bench.term = 2 as Term;
    bench.tick();
    bench.tick();
    expect(bench.corrupt).toEqual([]);
  });

  it("does not warn a corrupt member after its restart, because it may be healthy", () => {
    const bench = new Bench().apply();
    bench.monitor.receiveReport(B, 4, { senderCorrupt: { incarnation: 4, why: WHY } });
    bench.said();
    bench.monitor.receiveReport(B, 5, {});
    bench.tick();
    expect(bench.said()).toEqual([]);
  });

  it("clears no alarms in manual mode, and never alarms for unknown members", () => {
    const manual = new Bench("manual").apply();
    manual.alarms = [{ type: "corrupt", memberId: B }];
    manual.hear(B, 1, 10);
    manual.tick();
    expect(manual.corrupt).toEqual([B]);
    const auto = new Bench().apply();
    auto.alarms = [0n, 77n].map((memberId) => ({ type: "corrupt", memberId }));
    auto.hear(B, 1, 10);
    auto.hear(C, 1, 10);
    auto.tick();
    expect(auto.corrupt).toEqual([0n, 77n]);
  });

  it("clears the alarm for a removed member", () => {
    const bench = new Bench().apply();
    bench.alarms = [{ type: "corrupt", memberId: B }];
    bench.voters = [SELF, C];
    bench.monitor.membershipApplied([B]);
    bench.tick();
    expect(bench.corrupt).toEqual([]);
  });

  it("fences this member if others report corruption in this start, not in an earlier one", () => {
    const bench = new Bench();
    bench.monitor.receiveReport(B, 1, { receiverCorrupt: { incarnation: 6, why: WHY } });
    expect(bench.ownCorruption).toEqual([]);
    bench.monitor.receiveReport(B, 1, { receiverCorrupt: { incarnation: 7, why: WHY } });
    expect(bench.ownCorruption).toEqual([expect.stringContaining(WHY)]);
  });

  it("tells all members of its own corruption before it ends", () => {
    const bench = new Bench();
    bench.monitor.announceCorruption(WHY);
    const note = { senderCorrupt: { incarnation: 7, why: WHY } };
    expect(bench.said()).toEqual([
      [B, note],
      [C, note],
    ]);
  });

  it("returns its hash at an index, if it is still known", () => {
    const bench = new Bench().apply().apply();
    for (const effectsWanted of [1, 3]) bench.monitor.receiveReport(B, 1, { effectsWanted });
    expect(bench.said()).toEqual([[B, { effects: { index: 1, hash: 10 } }]]);
  });
});
