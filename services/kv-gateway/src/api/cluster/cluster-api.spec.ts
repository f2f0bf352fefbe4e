import { EMPTY_BYTES, VirtualTime } from "@quorate/base";
import { etcdserverpb, messageToJson } from "@quorate/protocol";
import type { CallOutcome } from "../../call/routed-call";
import { testGateway } from "../../../testing/test-gateway";

const CONTEXT = { timeoutMs: Infinity, requireLeader: false };

function build() {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway({ clock: time, scheduler: time }, { homeMember: undefined });
  nodes[1].leads(5);
  time.advance(1000);
  const status = (withinMs: number, timeoutMs = Infinity): unknown => {
    const outcomes: CallOutcome[] = [];
    gateway.maintenance.status(
      EMPTY_BYTES,
      { ...CONTEXT, timeoutMs },
      (outcome) => void outcomes.push(copied(outcome)),
    );
    time.advance(withinMs);
    expect(outcomes.length).toBeLessThan(2);
    const [outcome] = outcomes;
    return outcome?.kind === "ok" ? messageToJson("etcdserverpb.StatusResponse", outcome.bytes) : outcome;
  };
  return { gateway, nodes, status, advance: (ms: number) => time.advance(ms) };
}

function copied(outcome: CallOutcome): CallOutcome {
  return outcome.kind === "ok" ? { kind: "ok", bytes: Uint8Array.from(outcome.bytes) } : outcome;
}

describe("the status of a gateway of the whole cluster", () => {
  it("is the leader's", () => {
    expect(build().status(10)).toMatchObject({ header: { member_id: "2" } });
  });

  it("has sizes, the quota and the alarms as Go prints them", () => {
    const { nodes, status } = build();
    nodes[1].alarms = [
      { type: "no-space", memberId: 2n ** 64n - 1n },
      { type: "corrupt", memberId: 0n },
    ];
    expect(status(10)).toMatchObject({
      dbSize: "1024",
      dbSizeOnDisk: "4096",
      dbSizeInUse: "1024",
      dbSizeQuota: `${2 ** 30}`,
      errors: ["memberID:18446744073709551615 alarm:NOSPACE ", "alarm:CORRUPT "],
    });
  });

  it("lists unsafe options", () => {
    const { nodes, status } = build();
    nodes[1].unsafeOptions = ["--force-new-cluster"];
    expect(status(10)).toMatchObject({ errors: ["unsafe option in use: --force-new-cluster"] });
  });

  it("is another member's if the leader does not answer", () => {
    const { nodes, status } = build();
    nodes[1].respondsToStatus = false;
    expect(status(2000)).toMatchObject({ header: { member_id: expect.stringMatching(/^[13]$/) as string } });
  });

  it("is the new leader's before the gateway and a follower have heard of it", () => {
    const { nodes, status, advance } = build();
    for (const node of nodes) node.follows(undefined, 6);
    advance(10);
    for (const node of [nodes[1], nodes[2]]) node.leader = nodes[2].options.member;
    expect(status(10)).toMatchObject({ header: { member_id: "3" }, leader: "3", raftTerm: "6" });
  });

  it("is not that of a leader that was replaced and doesn't know it", () => {
    const { nodes, status, advance } = build();
    nodes[0].follows(undefined, 6);
    advance(10);
    expect(status(10)).toMatchObject({
      header: { member_id: "1" },
      raftTerm: "6",
      errors: ["etcdserver: no leader"],
    });
  });

  it("comes within the caller's time while no member leads and one hangs", () => {
    const { nodes, status, advance } = build();
    for (const node of nodes) node.follows(undefined, 6);
    advance(10);
    nodes[2].respondsToStatus = false;
    expect(status(290, 300)).toMatchObject({ header: { member_id: "1" }, errors: ["etcdserver: no leader"] });
  });

  it("is an error if no member answers", () => {
    const { nodes, status } = build();
    for (const node of nodes) node.respondsToStatus = false;
    expect(status(7000)).toMatchObject({ kind: "failed", failure: { code: "member-unreachable" } });
  });
});

describe("a downgrade", () => {
  const { CANCEL, ENABLE, VALIDATE } = etcdserverpb.DowngradeRequest.DowngradeAction;

  function downgrade(request: etcdserverpb.DowngradeRequest.$Properties): CallOutcome | undefined {
    const { gateway, advance } = build();
    const outcomes: CallOutcome[] = [];
    const bytes = etcdserverpb.DowngradeRequest.encode(request).finish();
    gateway.maintenance.downgrade(bytes, CONTEXT, (outcome) => void outcomes.push(copied(outcome)));
    advance(10);
    return outcomes[0];
  }

  it.each([
    [VALIDATE, "3.5", "bad-downgrade-target"],
    [ENABLE, "3.5.0", "bad-downgrade-target"],
    [ENABLE, "3", "bad-downgrade-version"],
    [VALIDATE, "", "bad-downgrade-version"],
  ])("has no valid target: action %s to %j", (action, version, code) => {
    expect(downgrade({ action, version })).toMatchObject({ kind: "failed", failure: { code } });
  });

  it("is never in progress and can always be cancelled", () => {
    const outcome = downgrade({ action: CANCEL });
    expect(
      outcome?.kind === "ok" && messageToJson("etcdserverpb.DowngradeResponse", outcome.bytes),
    ).toMatchObject({ header: { member_id: "2", revision: "7" }, version: "3.6.0" });
  });
});
