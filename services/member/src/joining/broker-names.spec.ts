import { PRIVATE_BROKER_SUFFIX } from "@quorate/protocol";
import {
  parseBrokerName,
  parseSideReport,
  encodeSideReport,
  formatServerName,
  parseServerName,
} from "./broker-names";

it("a broker's name tells other clusters how its own began", () => {
  const fork = { term: 2, index: 10, revision: 6 };
  const ancestors = [
    { clusterId: 8n, mark: 5, fork, replacedAt: 5000, isFailover: true, isInPlace: true, nextRevision: 1e13 },
    { clusterId: 7n, replacedAt: 4000 },
  ];
  const title = { member: "m1", ancestors };
  expect(parseServerName(formatServerName(title) + PRIVATE_BROKER_SUFFIX)).toEqual(title);
});

it("a side report survives as a name, which is that of no cluster", () => {
  const report = { state: "outlived", from: 8n, about: 0xffn, orderedAt: 1_800_000_000_000 } as const;
  expect(parseSideReport(encodeSideReport(report))).toEqual(report);
  expect(parseBrokerName(encodeSideReport(report))).toBeUndefined();
  expect(parseSideReport("claim~later~8~9~1")).toBeUndefined();
});

it.each([
  ["outlived", "claim~outlived~8~ff~5000"],
  ["leaderless", "claim~leaderless~8~ff~5000"],
  ["fenced", "claim~held~8~ff~5000"],
  ["used", "claim~used~8~ff~5000"],
] as const)("the state %s is sent as %s, which released builds read", (state, name) => {
  const report = { state, from: 8n, about: 0xffn, orderedAt: 5000 };
  expect(encodeSideReport(report)).toBe(name);
  expect(parseSideReport(name)).toEqual(report);
});
