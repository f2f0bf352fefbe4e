import { decodeUtf8, utf8 } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { StateFixture } from "../testing/state-fixture";
import { hasPendingRevisionJump, type MembershipChange } from "./membership/membership";
import { storeMembership } from "./membership/membership-row";

const member = { id: 1n as MemberId, name: "m1", peerUrls: [], clientUrls: [] };

function change(state: StateFixture, wanted: MembershipChange): void {
  state.apply([state.entry({ kind: "membership", request: { changeId: 0n, change: wanted } })]);
}

function forced(): StateFixture {
  const state = new StateFixture();
  change(state, { kind: "refound", clusterId: 7n, member, jumps: true });
  change(state, { kind: "raise-version", version: 12 });
  state.restart();
  return state;
}

describe("a jump that a cluster owes", () => {
  it("is made once, and compacts all before it", () => {
    const state = forced();
    expect(hasPendingRevisionJump(state.machine.membership)).toBe(true);
    for (const revision of [5000, 9000]) change(state, { kind: "jump", revision });
    state.restart();
    expect(state.machine.position).toMatchObject({ revision: 5000, compactRevision: 5000 });
    expect(hasPendingRevisionJump(state.machine.membership)).toBe(false);
  });

  it("is replaced by that of a recovery", () => {
    const state = forced();
    change(state, { kind: "recover", clusterId: 8n, member, revision: 5000, sites: [] });
    change(state, { kind: "jump", revision: 9000 });
    expect(state.machine.position.revision).toBe(5000);
  });

  it("gives the membership a format that 0.4.0 refuses, until it is made", () => {
    const state = forced();
    const row = (): unknown => JSON.parse(decodeUtf8(state.store.get("meta", utf8("membership"))!));
    expect(row()).toMatchObject({ format: 3 });
    change(state, { kind: "jump", revision: 5000 });
    expect(row()).toMatchObject({ format: 2 });
  });

  it("leaves equal effect hashes on members that have seen different backups", () => {
    const [one, other] = [10, 20].map((jumpAbove) => {
      const state = forced();
      const batch = state.store.batch();
      storeMembership(batch, { ...state.machine.membership, jumpAbove });
      batch.write({ sync: false });
      state.restart();
      change(state, { kind: "update", id: member.id, peerUrls: ["http://m1"] });
      change(state, { kind: "jump", revision: 5000 });
      return state.machine.position;
    });
    expect(one).toEqual(other);
  });
});
