import { etcdserverpb } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { Alarm, StoreCondition } from "@quorate/state-machine";
import { decodeCommandBatch, encodeCommandBatch, encodeNodeResponse, type RawCommand } from "@quorate/wire";
import type { Requester, RaftMessage } from "../messages/raft-messages";
import { SpaceAlarm, type AlarmClearing } from "./space-alarm";

type Propose = Extract<RaftMessage, { kind: "propose" }>;
type Entry = { readonly data: Uint8Array; readonly requester: Requester };

const SELF = 7n as MemberId;
const TERM = 5 as Term;
const QUOTA = 10_000;
const OWN: Alarm = { type: "no-space", memberId: SELF };
const OTHER: Alarm = { type: "no-space", memberId: 8n };

/** The quota of a member. The spec plays Raft and the applier. */
class Bench {
  readonly proposals: Propose[] = [];
  readonly quota: SpaceAlarm;

  constructor(
    condition: Partial<StoreCondition> = {},
    alarmClearing: AlarmClearing = "auto",
    quotaBytes = QUOTA,
  ) {
    this.quota = new SpaceAlarm(
      { memberId: SELF, quotaBytes, alarmClearing },
      {
        raft: { tell: (message) => void (message.kind === "propose" && this.proposals.push(message)) },
        condition: { storedBytes: 0, alarms: [], isAuthEnabled: false, authVersion: 2, ...condition },
      },
    );
  }

  lead(term = TERM, established = true): this {
    this.quota.leadershipChanged({ role: "leader", term, leader: SELF, established });
    return this;
  }

  follow(term = TERM): this {
    const leadership = { role: "follower" as const, term, leader: undefined, established: false };
    this.quota.leadershipChanged(leadership);
    return this;
  }

  store(storedBytes: number, alarms: readonly Alarm[] = []): this {
    this.quota.conditionChanged({ storedBytes, alarms, isAuthEnabled: false, authVersion: 2 });
    return this;
  }

  /** Returns the entry that must come before a put with a value of this size. */
  beforePut(valueBytes = 0, term = TERM): Entry | undefined {
    const request = { key: new Uint8Array(1), value: new Uint8Array(valueBytes) };
    return this.before({ kind: "put", bytes: etcdserverpb.PutRequest.encode(request).finish() }, term);
  }

  before(command: RawCommand, term = TERM): Entry | undefined {
    return this.quota.entryBefore(encodeCommandBatch([command]), term);
  }
}

const deletion: RawCommand = {
  kind: "delete-range",
  bytes: etcdserverpb.DeleteRangeRequest.encode({ key: new Uint8Array(500) }).finish(),
};
const refusal = encodeNodeResponse({
  kind: "refused",
  refusal: { reason: "overloaded", term: TERM, leader: undefined },
});

function commandsOf(entry: Entry | undefined): unknown {
  return entry && decodeCommandBatch(entry.data);
}

function changes(action: "activate" | "deactivate", ...alarms: readonly Alarm[]): unknown {
  return alarms.map((alarm) => ({ kind: "alarm", request: { action, ...alarm } }));
}

describe("SpaceAlarm", () => {
  it("puts an alarm directly before the write that would reach the quota", () => {
    const bench = new Bench().lead().store(QUOTA - 257 - 101);
    expect(bench.beforePut(100)).toBeUndefined();
    expect(commandsOf(bench.beforePut(101))).toEqual(changes("activate", OWN));
  });

  it("lets requests pass that take no space, however full the store is", () => {
    expect(
      new Bench()
        .lead()
        .store(2 * QUOTA)
        .before(deletion),
    ).toBeUndefined();
  });

  it("raises no alarm for a proposal of another term, or while it does not lead", () => {
    const bench = new Bench({ storedBytes: QUOTA });
    expect(bench.beforePut()).toBeUndefined();
    expect(bench.lead().beforePut(0, 4 as Term)).toBeUndefined();
    expect(bench.follow().beforePut()).toBeUndefined();
    expect(bench.lead().beforePut()).toBeDefined();
  });

  it("raises one alarm, and another one only if the first is lost", () => {
    const bench = new Bench().lead().store(QUOTA);
    const first = bench.beforePut();
    expect(bench.beforePut()).toBeUndefined();
    first!.requester.respond(refusal);
    expect(bench.beforePut()).toBeDefined();
    expect(bench.lead(6 as Term).beforePut(0, 6 as Term)).toBeDefined();
    bench.store(QUOTA, [OTHER]);
    bench.lead(8 as Term);
    expect(bench.beforePut(0, 8 as Term)).toBeUndefined();
  });

  it("clears every NOSPACE, and no other alarm, once less than nine tenths are used", () => {
    const corrupt: Alarm = { type: "corrupt", memberId: SELF };
    const bench = new Bench().lead().store(9000, [OWN, OTHER, corrupt]);
    expect(bench.proposals).toEqual([]);
    bench.store(8999, [OWN, OTHER, corrupt]);
    expect(bench.proposals.map(({ expectedTerm }) => expectedTerm)).toEqual([TERM]);
    expect(commandsOf(bench.proposals[0])).toEqual(changes("deactivate", OWN, OTHER));
  });

  it("clears again after a refusal, but not while a proposal is pending", () => {
    const bench = new Bench().lead().store(0, [OWN]);
    bench.quota.tick();
    expect(bench.proposals).toHaveLength(1);
    bench.proposals[0]!.requester.respond(refusal);
    bench.quota.tick();
    expect(bench.proposals).toHaveLength(2);
  });

  it("raises the alarm again before a large write that follows its own clearing", () => {
    const bench = new Bench().lead().store(8000, [OWN]);
    expect(bench.proposals).toHaveLength(1);
    expect(bench.beforePut()).toBeUndefined();
    expect(commandsOf(bench.beforePut(5000))).toEqual(changes("activate", OWN));
  });

  it("does not clear in manual mode, or while it does not lead", () => {
    expect(new Bench({}, "manual").lead().store(0, [OWN]).proposals).toEqual([]);
    expect(new Bench().store(0, [OWN]).proposals).toEqual([]);
    const bench = new Bench().lead(TERM, false).store(0, [OWN]);
    expect(bench.proposals).toEqual([]);
    bench.lead().quota.tick();
    expect(bench.proposals).toHaveLength(1);
  });

  it("raises no alarm without a quota, and clears one from an earlier quota", () => {
    const bench = new Bench({}, "auto", Infinity).lead().store(1e12, [OWN]);
    expect(bench.proposals).toHaveLength(1);
    expect(new Bench({}, "auto", Infinity).lead().store(1e12).beforePut()).toBeUndefined();
  });
});
