import type { MemberId } from "@quorate/raft";
import { bootstrapMembership } from "../restoring/restore-bootstrap";
import { changeMembership } from "./change-membership";
import { EMPTY_MEMBERSHIP, type Membership, type MembershipChange } from "./membership";
import { decodeMembership, encodeMembership } from "./membership-row";

const member = (id: bigint) => ({ id: id as MemberId, name: `m${id}`, peerUrls: [], clientUrls: [] });
const [a, b] = [member(1n), member(2n)];
const set = (object: string): MembershipChange => ({ kind: "witness", address: "store", object });
const END = { kind: "leave-joint" } as const;

function after(from: Membership, ...changes: MembershipChange[]): Membership {
  return changes.reduce((membership, change) => {
    const result = changeMembership(membership, { changeId: 0n, change });
    if (!result.ok) throw new Error(result.error.code);
    return result.membership;
  }, from);
}

const TWO = after(
  EMPTY_MEMBERSHIP,
  { kind: "found", clusterId: 7n, members: [a, b] },
  { kind: "raise-version", version: 12 },
);
const PROTECTED = after(TWO, set("first"), END);

describe("the witness in the membership", () => {
  it("keeps both objects of a renewal in its row, and gives the old one up only at the end", () => {
    const joint = after(PROTECTED, set("second"));
    expect(joint.configuration).toMatchObject({ outgoingObject: "first", incomingObject: "second" });
    expect(joint.witness).toEqual({ address: "store", formerObjects: [] });
    for (const membership of [joint, after(joint, END)])
      expect(decodeMembership(encodeMembership(membership))).toEqual(membership);
    expect(after(joint, END).witness).toEqual({ address: "store", formerObjects: ["first"] });
  });

  it("is absent from the row of a cluster without one, whose bytes the effect hash covers", () => {
    expect(Buffer.from(encodeMembership(TWO)).toString()).not.toMatch(/witness|Object/);
  });

  it("passes no object on to other voters, and stays as it is beside a new learner", () => {
    const add = (role: "voter" | "learner") =>
      ({ kind: "add", member: member(3n), role, learnersMax: 1 }) as const;
    expect(after(PROTECTED, add("learner")).configuration).toMatchObject({
      outgoing: [],
      incomingObject: "first",
    });
    expect(after(PROTECTED, add("voter")).configuration).toEqual({
      ...{ incoming: [1n, 2n, 3n], outgoing: [1n, 2n], learners: [] },
      outgoingObject: "first",
    });
  });

  it.each<MembershipChange>([
    { kind: "refound", clusterId: 8n, member: a },
    { kind: "failover", clusterId: 8n, id: a.id, at: 0 },
  ])("leaves a cluster after $kind nothing but objects to delete", (change) => {
    const { witness, configuration } = after(PROTECTED, set("second"), change);
    expect(witness).toEqual({ formerObjects: ["first", "second"] });
    expect(Object.keys(configuration).sort()).toEqual(["incoming", "learners", "outgoing"]);
  });

  it.each([
    ["http://a", ["first"]],
    ["http://staging", []],
  ])("leaves a member that is forced at %s the objects %j to delete", (url, formerObjects) => {
    const listed = after(PROTECTED, { kind: "update", id: a.id, peerUrls: ["http://a"] });
    const forced = after(listed, { kind: "refound", clusterId: 8n, member: { ...a, peerUrls: [url] } });
    expect(forced.witness).toEqual({ formerObjects });
  });

  it("leaves a restored cluster nothing, because its original may live", () => {
    const restored = bootstrapMembership(PROTECTED, {
      clusterId: 8n,
      members: [a, b],
      seed: 0,
      bumpRevision: 0,
    });
    expect([restored.witness, restored.configuration.incomingObject]).toEqual([undefined, undefined]);
  });
});
