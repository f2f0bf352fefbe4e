import { append, createLog } from "../testing/log-fixtures";
import { logIndex, LoneMember, member, term } from "../testing/lone-member";
import { entrySize } from "./log/entry-size";

const log = createLog([1, 1, 1, 1]);

function follower(applyBytesMax?: number): LoneMember {
  const lone = new LoneMember({ log, commit: 0, term: 1, ...(applyBytesMax && { applyBytesMax }) });
  lone.defersApplies = true;
  return lone;
}

/** The leader announces the commit index `index`. */
function commit(lone: LoneMember, index: number): void {
  lone.receive(2, append(log, index, index, { term: 1, commit: index }));
}

const paused = (readUpTo: number, changes = 0) =>
  ({ kind: "apply-paused", readUpTo: logIndex(readUpTo), changes }) as const;

const handedOver = (lone: LoneMember): number[][] =>
  lone.effectsOfKind("apply").map(({ entries }) => entries.map(({ index }) => index));

describe("a member that can't apply an entry", () => {
  it("still gets later entries to read, and gets all of them again after it resumes", () => {
    const lone = follower();
    commit(lone, 2);
    lone.step({ kind: "applied", index: logIndex(1) }, paused(1));
    commit(lone, 3);
    commit(lone, 4);
    expect(handedOver(lone)).toEqual([[1, 2], [3], [4]]);
    lone.clear();
    lone.step({ kind: "apply-resumed" });
    expect(handedOver(lone)).toEqual([[2, 3, 4]]);
    lone.step({ kind: "applied", index: logIndex(4) });
    expect(lone.status.applied).toBe(4);
  });

  it("gets any number of later batches, while an applying member gets two, or as many as fill one", () => {
    const seen = (isPaused: boolean, applyBytesMax: number): number => {
      const lone = follower(applyBytesMax);
      if (isPaused) lone.step(paused(0));
      for (const index of [1, 2, 3, 4]) commit(lone, index);
      return handedOver(lone).length;
    };
    expect(seen(true, 1)).toBe(4);
    expect(seen(false, 1)).toBe(2);
    expect(seen(false, 3 * entrySize(log[0]!))).toBe(3);
  });

  it("asks the leader for a snapshot although its log is complete, and installs it if it is newer", () => {
    const lone = follower();
    commit(lone, 3);
    lone.step({ kind: "applied", index: logIndex(2) }, paused(2), { kind: "snapshot-wanted" });
    const needsSnapshot = (): boolean[] => {
      lone.clear();
      lone.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(3) });
      return lone.sent("heartbeat-response").map(({ message }) => message.needsSnapshot);
    };
    const { configuration } = lone.status;
    const offer = (index: number, transfer: number): void => {
      const snapshot = { term: term(1), index: logIndex(index), chain: log[index - 1]!.chain, configuration };
      lone.receive(2, { kind: "install-snapshot", term: term(1), round: 1, transfer, snapshot });
    };
    expect(needsSnapshot()).toEqual([true]);
    offer(2, 1);
    expect(lone.effectsOfKind("fetch-snapshot")).toEqual([]);
    offer(3, 2);
    expect(lone.effectsOfKind("fetch-snapshot")).toHaveLength(1);
    lone.step({ kind: "snapshot-staged", transfer: 2 });
    expect(lone.effectsOfKind("install-snapshot")).toHaveLength(1);
    lone.step({ kind: "snapshot-installed", index: logIndex(3) });
    expect(lone.status).toMatchObject({ applied: 3, isStateIntact: true, last: { index: 4 } });
    expect(needsSnapshot()).toEqual([false]);
    lone.clear();
    commit(lone, 4);
    expect(handedOver(lone)).toEqual([[4]]);
  });

  it("may still lead, because no other member may be able to", () => {
    const lone = follower();
    lone.step(paused(0), { kind: "snapshot-wanted" });
    lone.elect(2);
    expect(lone.status).toMatchObject({ role: "leader", leader: member(1) });
  });

  it("drops the snapshot that it has asked for if it applies entries again", () => {
    const lone = follower();
    commit(lone, 3);
    lone.step({ kind: "applied", index: logIndex(1) }, paused(3), { kind: "snapshot-wanted" });
    const { configuration } = lone.status;
    const snapshot = { term: term(1), index: logIndex(2), chain: log[1]!.chain, configuration };
    lone.receive(2, { kind: "install-snapshot", term: term(1), round: 1, transfer: 1, snapshot });
    expect(lone.effectsOfKind("fetch-snapshot")).toHaveLength(1);
    lone.step({ kind: "apply-resumed" });
    lone.step({ kind: "applied", index: logIndex(3) }, { kind: "snapshot-staged", transfer: 1 });
    expect(lone.effectsOfKind("discard-snapshot")).toHaveLength(1);
    expect(lone.status).toMatchObject({ applied: 3, isStateIntact: true });
  });

  it.each([
    [0, 3, "command", true],
    [0, 3, "configuration", true],
    [1, 3, "command", true],
    [1, 3, "configuration", false],
    [2, 3, "command", false],
    [0, 2, "command", false],
  ] as const)(
    "with %i committed changes of the voters, read up to entry %i of 3, and an uncommitted %s, may campaign: %s",
    (changes, readUpTo, last, may) => {
      const configured = log.map((entry) => ({ ...entry, type: entry.index < 4 ? "configuration" : last }));
      const lone = new LoneMember({ log: configured, commit: 0, term: 1 });
      lone.defersApplies = true;
      lone.receive(2, append(configured, 3, 3, { term: 1, commit: 3 }));
      lone.step(paused(readUpTo, changes));
      expect(lone.tickUntilCampaign() < Infinity).toBe(may);
    },
  );
});

describe("a member that is asked to take over before it has applied a change", () => {
  it.each([
    [9, "candidate"],
    [10, "follower"],
  ])("and applies it after %i ticks, is a %s", (ticks, role) => {
    const changes = log.map((entry) => ({ ...entry, type: "configuration" as const }));
    const lone = new LoneMember({ log: changes.slice(0, 1), commit: 0, term: 1 });
    lone.defersApplies = true;
    const beat = () => lone.receive(2, append(changes, 1, 1, { term: 1, commit: 1 }));
    beat();
    lone.receive(2, { kind: "timeout-now", term: term(1) });
    for (let tick = 0; tick < ticks; tick += 1) {
      lone.step({ kind: "tick" });
      beat();
    }
    lone.step({ kind: "applied", index: logIndex(1), configuration: lone.status.configuration });
    expect(lone.status.role).toBe(role);
  });
});
