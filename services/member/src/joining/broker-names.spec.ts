import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import { brokerNameOf, claimIn, claimNameOf, serverNameOf, titleIn } from "./broker-names";

it("a broker's name tells other clusters how its own began", () => {
  const fork = { term: 2, index: 10, revision: 6 };
  const ancestors = [
    { clusterId: 8n, mark: 5, fork, replacedAt: 5000, isFailover: true, isInPlace: true, nextRevision: 1e13 },
    { clusterId: 7n, replacedAt: 4000 },
  ];
  const title = { member: "m1", ancestors };
  expect(titleIn(serverNameOf(title) + PRIVATE_BROKER_SUFFIX)).toEqual(title);
});

it("a claim survives as a name, which is that of no cluster", () => {
  const claim = { kind: "outlived", from: 8n, about: 0xffn, orderedAt: 1_800_000_000_000 } as const;
  expect(claimIn(claimNameOf(claim))).toEqual(claim);
  expect(brokerNameOf(claimNameOf(claim))).toBeUndefined();
  expect(claimIn("claim~later~8~9~1")).toBeUndefined();
});
