import type { MemberStatus, QuorateClient } from "@quorate/client";
import type { MemberOverview, MemberState, Overview } from "@quorate/inspection";
import { sampleState } from "../../../../../libs/inspection/testing/sample-machine";
import { keptWritesFindings, splitBrainProblem } from "./other-members";

type Histories = NonNullable<MemberState["machine"]>["histories"];

function statusOf(leaderId: bigint, clusterId = 9n): MemberStatus {
  return { memberId: 3n, leaderId, clusterId, term: 2, raftIndex: 10 } as MemberStatus;
}

/** @param ids The leader comes first. A dash is a member that doesn't answer. */
function overview(ids: string, histories?: Histories): Overview {
  const members = ids.split("").map((id, at): MemberOverview => ({
    ...{ id, name: id, clientUrls: [], peerUrls: [], role: at === 0 ? "leader" : "follower" },
    state: id === "-" ? undefined : sampleState({ histories: histories ?? [] }),
  }));
  return {
    time: 0,
    cluster: "c",
    members,
    alarms: [],
    serviceCounts: { gateways: 1, fanouts: 1, brokers: 1 },
  };
}

describe("a response at a member's client address", () => {
  const own = { status: statusOf(2n), overview: overview("23-", [{ clusterId: "9", mark: 1 }]) };
  const recoveredAt = (index: number): Overview =>
    overview("3", [{ clusterId: "8" }, { clusterId: "9", mark: 1, fork: { term: 2, index, revision: 5 } }]);
  const judge = async (status: MemberStatus, seen: Overview, ownAgain = own.overview) => {
    const responses = [{ url: "a", status, failure: undefined }];
    return (await splitBrainProblem(own, responses, (url) => Promise.resolve(url ? seen : ownAgain)))?.text;
  };

  it.each<readonly [string, MemberStatus, Overview, string]>([
    ["another cluster id", statusOf(0n, 8n), overview("3"), "cluster 8, which has other data"],
    [
      "another mark",
      statusOf(0n),
      overview("-3-", [{ clusterId: "9", mark: 2 }]),
      "cluster 9, which has other data",
    ],
    ["a recovery of all writes", statusOf(3n, 8n), recoveredAt(10), "This one has no writes that it lacks"],
    [
      "a recovery of an older copy",
      statusOf(3n, 8n),
      recoveredAt(9),
      "Each may have writes that the other lacks",
    ],
    ["a second leader with a majority", statusOf(1n), overview("1"), "a has another leader, with a majority"],
  ])("shows two clusters if it has %s", async (_, status, seen, text) => {
    expect(await judge(status, seen)).toContain(text);
  });

  it.each<readonly [string, string, string]>([
    ["is cut off", "1--", "23-"],
    ["was deposed a moment ago", "213", "23-"],
    ["was elected a moment ago", "123", "123"],
  ])("shows one cluster if its leader %s", async (_, seen, ownAgain) => {
    expect(await judge(statusOf(1n), overview(seen), overview(ownAgain))).toBeUndefined();
  });
});

it("the timeline tells of the writes that a silent member has kept last", async () => {
  const events = [
    ["-", "writes-kept", "older"],
    ["-", "writes-kept", "newer"],
    ["-", "member-down", "down"],
    ["1", "writes-kept", "of a member that answers"],
  ].map(([memberId, kind, text]) => ({ memberId, kind, text }));
  const inspection = { events: () => Promise.resolve({ events }) } as unknown as QuorateClient["inspection"];
  expect(await keptWritesFindings({ inspection }, overview("12-"))).toEqual([
    { subject: "kept writes", state: "warning", text: "newer" },
  ]);
});
