import { append, idAt, createLog } from "../../testing/log-fixtures";
import { logIndex, LoneMember, term } from "../../testing/lone-member";
import { DivergedError } from "../log/divergence";

const LOG = createLog([1, 1, 1, 1, 1, 1]);

function offer(one: LoneMember, transfer: number, index = 5, inTerm = 1): void {
  const snapshot = {
    ...idAt(LOG, index),
    chain: LOG[index - 1]!.chain,
    configuration: one.status.configuration,
  };
  one.receive(2, { kind: "install-snapshot", term: term(inTerm), round: 1, transfer, snapshot });
}

/** Has the first two entries, and fetches the snapshot with the number 7. */
function fetching(): LoneMember {
  const one = new LoneMember({ log: LOG.slice(0, 2), commit: 2 });
  offer(one, 7);
  one.clear();
  return one;
}

function needsSnapshot(one: LoneMember): boolean {
  one.receive(2, { kind: "heartbeat", term: term(1), round: 1, commit: logIndex(0) });
  return one.sent("heartbeat-response").at(-1)!.message.needsSnapshot;
}

const stage = (one: LoneMember, transfer = 7): void => one.step({ kind: "snapshot-staged", transfer });

describe("a member that is offered a snapshot", () => {
  it("follows the sender", () => {
    expect(fetching().status.leader).toBe(2n);
    const campaigning = new LoneMember({ term: 1 });
    campaigning.tickUntilCampaign();
    offer(campaigning, 7);
    expect(campaigning.status.role).toBe("follower");
  });

  it("stops if the snapshot contradicts a committed entry", () => {
    expect(() => offer(new LoneMember({ terms: [1, 2], commit: 2 }), 7, 2, 3)).toThrow(DivergedError);
  });

  it("takes the offer of a later term, whatever its number", () => {
    const one = fetching();
    offer(one, 3, 6, 2);
    expect([one.effectsOfKind("discard-snapshot"), one.effectsOfKind("fetch-snapshot")]).toMatchObject([
      [{ transfer: 7 }],
      [{ transfer: 3 }],
    ]);
  });

  it("installs only what it has fetched, and stops if something else was installed", () => {
    const one = fetching();
    expect(() => one.step({ kind: "snapshot-installed", index: logIndex(5) })).toThrow(
      "only the snapshot at the start",
    );
    stage(one, 6);
    expect(one.effectsOfKind("install-snapshot")).toEqual([]);
    stage(one);
    stage(one);
    expect(one.effectsOfKind("install-snapshot")).toHaveLength(1);
    expect(() => one.step({ kind: "snapshot-installed", index: logIndex(6) })).toThrow(
      "only the snapshot at the start",
    );
  });

  it.each([true, false])("wants no other one while it installs, with its write held: %p", (holdsWrites) => {
    const one = fetching();
    one.defersWrites = holdsWrites;
    stage(one);
    one.step({ kind: "snapshot-failed", transfer: 7 });
    stage(one);
    offer(one, 8, 6);
    expect([needsSnapshot(one), one.effectsOfKind("fetch-snapshot")]).toEqual([false, []]);
    one.persist();
    expect(one.effectsOfKind("install-snapshot")).toHaveLength(1);
  });

  it("installs it after a campaign only at the next offer", () => {
    const one = fetching();
    one.tickUntilCampaign();
    stage(one);
    expect(one.effectsOfKind("install-snapshot")).toEqual([]);
    offer(one, 8, 6);
    expect(one.effectsOfKind("install-snapshot")).toMatchObject([{ transfer: 7, index: 5 }]);
  });

  it.each([true, false])("discards it when it wins an election, staged: %p", (isStaged) => {
    const one = fetching();
    one.becomeCandidate(3);
    if (isStaged) stage(one);
    one.receive(3, { kind: "vote-response", term: term(2), granted: true });
    expect(one.effectsOfKind("discard-snapshot")).toEqual([{ kind: "discard-snapshot", transfer: 7 }]);
  });

  it("discards it if the entries have come meanwhile", () => {
    const one = fetching();
    one.receive(2, append(LOG, 2, 5, { term: 1, commit: 2 }));
    stage(one);
    expect([one.effectsOfKind("discard-snapshot").length, one.effectsOfKind("install-snapshot")]).toEqual([
      1,
      [],
    ]);
  });

  it.each([true, false])(
    "discards it if its log begins behind it by then, although it wants one: %p",
    (isWanted) => {
      const one = fetching();
      one.receive(2, append(LOG, 2, 6, { term: 1, commit: 6 }));
      one.step({ kind: "compacted", at: idAt(LOG, 6), chain: LOG[5]!.chain });
      if (isWanted) one.step({ kind: "snapshot-wanted" });
      stage(one);
      one.clear();
      offer(one, 8);
      expect([one.status.compacted, one.status.isStateIntact, one.effectsOfKind("fetch-snapshot")]).toEqual([
        6,
        true,
        [],
      ]);
      expect(one.sent("append-response")).toHaveLength(isWanted ? 0 : 1);
    },
  );

  it("discards it if its state has passed it by then, although it wants one", () => {
    const one = fetching();
    one.receive(2, append(LOG, 2, 6, { term: 1, commit: 6 }));
    one.step({ kind: "snapshot-wanted" });
    stage(one);
    expect([one.status.applied, one.effectsOfKind("install-snapshot"), needsSnapshot(one)]).toEqual([
      6,
      [],
      true,
    ]);
  });

  it("compacts a log that contains the snapshot, and keeps its later entries", () => {
    const one = new LoneMember({ log: LOG, commit: 2 });
    one.step({ kind: "snapshot-wanted" });
    offer(one, 7);
    stage(one);
    expect(one.status).toMatchObject({ compacted: 5, last: { index: 6 } });
  });
});
