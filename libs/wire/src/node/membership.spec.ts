import * as fc from "fast-check";
import { DecodeError } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import type { ClusterMember, MembershipChange } from "@quorate/state-machine";
import {
  decodeMembershipEntry,
  decodeMembershipChangeRequest,
  decodeMembershipResult,
  encodeMembershipEntry,
  encodeMembershipChangeRequest,
  encodeMembershipResult,
  type MembershipChangeRequest,
} from "./membership";

const kind = <T extends string>(value: T): fc.Arbitrary<T> => fc.constant(value);
const identity = fc.bigInt({ min: 0n, max: 2n ** 64n - 1n });
const id = fc.bigInt({ min: 1n, max: 2n ** 64n - 1n }).map((value) => value as MemberId);
const urls = fc.array(fc.string(), { maxLength: 3 });
const member: fc.Arbitrary<ClusterMember> = fc.record({
  id,
  name: fc.string(),
  peerUrls: urls,
  clientUrls: urls,
});
const at = fc.maxSafeNat();
const place = fc.record(
  { standing: fc.constantFrom("joining" as const, "spare" as const), replaces: id },
  { requiredKeys: [] },
);
const admitted = fc.tuple(member, place).map(([one, its]): ClusterMember => ({ ...one, ...its }));

const change: fc.Arbitrary<Exclude<MembershipChange, { kind: "leave-joint" }>> = fc.oneof(
  fc.record({ kind: kind("found"), clusterId: identity, members: fc.array(member, { maxLength: 4 }) }),
  fc.record({
    kind: kind("add"),
    member,
    role: fc.constantFrom("voter" as const, "learner" as const),
    learnersMax: fc.nat(),
  }),
  fc.record({ kind: fc.constantFrom("promote" as const, "remove" as const), id }),
  fc.record({ kind: kind("replace"), id, by: member }),
  fc.record(
    { kind: kind("witness"), address: fc.string(), object: fc.string({ minLength: 1 }) },
    { requiredKeys: ["kind", "address"] },
  ),
  fc.record({ kind: kind("update"), id, peerUrls: urls }),
  fc.record(
    { kind: kind("refound"), clusterId: identity, member, jumps: fc.constant(true as const) },
    { requiredKeys: ["kind", "clusterId", "member"] },
  ),
  fc.record({ kind: kind("jump"), revision: at }),
  fc.record({ kind: kind("publish"), id, name: fc.string(), clientUrls: urls, clusterVersionMax: fc.nat() }),
  fc.record({ kind: kind("raise-version"), version: fc.nat() }),
  fc.record(
    { kind: kind("admit"), member: admitted, former: id, at },
    { requiredKeys: ["kind", "member", "at"] },
  ),
  fc.record({ kind: kind("displace"), id, by: id, at }),
  fc.record({ kind: kind("leave"), id, at }),
);
const request = fc.record({ changeId: identity, change });

describe("membership messages", () => {
  it("are decoded from configuration entries as they were encoded", async () => {
    await fc.assert(
      fc.property(request, (sent) => {
        expect(decodeMembershipEntry(encodeMembershipEntry(sent))).toEqual(sent);
      }),
    );
  });

  it("treat an empty configuration entry as the end of a joint configuration", () => {
    const request = { changeId: 0n, change: { kind: "leave-joint" } } as const;
    expect(encodeMembershipEntry(request)).toHaveLength(0);
    expect(decodeMembershipEntry(new Uint8Array(0))).toEqual(request);
  });

  it("are decoded from requests to the leader as they were encoded", async () => {
    const order: fc.Arbitrary<MembershipChangeRequest["operation"]> = fc.oneof(
      fc.record({ kind: kind("change"), request }),
      fc.record({ kind: kind("move-leader"), to: id }),
      fc.record({ kind: kind("witness"), address: fc.string() }),
    );
    await fc.assert(
      fc.property(fc.record({ operation: order, skipHealthCheck: fc.boolean() }), (sent) => {
        expect(decodeMembershipChangeRequest(encodeMembershipChangeRequest(sent))).toEqual(sent);
      }),
    );
  });

  it("list the members after a change", () => {
    const members = [
      { id: 7n as MemberId, name: "n7", peerUrls: ["a"], clientUrls: [], role: "learner" as const },
    ];
    const result = { clusterId: 2n ** 64n - 1n, raftTerm: 3 as Term, members };
    expect(decodeMembershipResult(encodeMembershipResult(result))).toEqual(result);
  });

  it.each<[string, () => unknown]>([
    ["a change of an unknown kind", () => decodeMembershipEntry(Uint8Array.of(0xfa, 0x01, 0x00))],
    ["an order for nothing", () => decodeMembershipChangeRequest(new Uint8Array(0))],
    // add { member { } }
    ["a member without an id", () => decodeMembershipEntry(Uint8Array.of(0x1a, 0x02, 0x0a, 0x00))],
    ["bytes that are no message", () => decodeMembershipEntry(Uint8Array.of(0xff))],
  ])("refuse %s", (_, decode) => {
    expect(decode).toThrow(DecodeError);
  });
});
