import { VirtualTime } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";
import type { NodeMember, NodeStatus } from "@quorate/wire";
import { memberId } from "../../testing/routing-harness";
import { testGateway } from "../../testing/test-gateway";
import {
  DEFAULT_CLIENT_URL,
  parseHomeMemberId,
  HomeMemberResolver,
  type HomeMemberResolverOptions,
} from "./home-member-resolver";

const OWN_URL = "http://127.0.0.1:2373";

function member(id: number, name: string, ...clientUrls: string[]): NodeMember {
  return { id: memberId(id), name, clientUrls, peerUrls: [], role: "voter" };
}

const LEADER = member(1, "n1", DEFAULT_CLIENT_URL);

/** Only the members 1, 2 and 3 answer. */
function build(homeMember: string, others: Partial<HomeMemberResolverOptions> = {}) {
  const time = new VirtualTime();
  const { gateway, nodes } = testGateway(
    { clock: time, scheduler: time },
    { homeMember: parseHomeMemberId(homeMember) },
  );
  const logger = { info: jest.fn(), warn: jest.fn() };
  const options = {
    homeMember,
    listenClientUrls: [OWN_URL],
    advertiseClientUrls: [DEFAULT_CLIENT_URL],
    ...others,
  };
  new HomeMemberResolver(options, gateway, time, logger);
  /** Returns the member that Status describes once the cluster has these members and its leader. */
  const describedWith = (members: NodeMember[]): number | "failed" => {
    for (const node of nodes) node.statusFields = { members: [LEADER, ...members] };
    for (const node of nodes) node.follows(LEADER.id, 5);
    time.advance(2000);
    let described: number | "failed" = "failed";
    gateway.maintenance.status(new Uint8Array(), { timeoutMs: 1000, requireLeader: false }, (outcome) => {
      if (outcome.kind === "ok")
        described = Number(etcdserverpb.StatusResponse.decode(outcome.bytes).header!.memberId);
    });
    time.advance(1000);
    return described;
  };
  return { time, nodes, directory: gateway.directory, logger, describedWith };
}

describe("a separate gateway", () => {
  it.each(["a3", "A3", "n3"])("with the home member %s follows two healings without client URLs", (given) => {
    const { describedWith } = build(given);
    const steps = [
      [member(0xa3, "n3")],
      [],
      [member(2, "n3")],
      [member(2, "n3"), member(3, "n3")],
      [member(3, "n3")],
    ];
    expect(steps.map(describedWith)).toEqual(["failed", 1, 2, 2, 3]);
  });

  it("takes a word for an id first, and else for a name", () => {
    expect(build("2").describedWith([member(3, "2"), member(2, "n2")])).toBe(2);
    expect(build("db1").describedWith([member(3, "db1")])).toBe(3);
  });

  it("that starts with an old id finds its member by a client URL", () => {
    expect(build("a3").describedWith([member(3, "n3", OWN_URL)])).toBe(3);
    const advertiseClientUrls = ["http://g3:2379"];
    expect(build("a3", { advertiseClientUrls }).describedWith([member(3, "n3", "http://g3:2379")])).toBe(3);
  });

  it("doesn't choose among members that share its URL", () => {
    expect(build("a3").describedWith([member(2, "n2", OWN_URL), member(3, "n3", OWN_URL)])).toBe(1);
  });

  it.each(["3", "n3"])("describes the leader and warns once when a spare replaces %s", (given) => {
    const { describedWith, directory, logger } = build(given);
    const spare = member(2, "spare");
    expect([[spare, member(3, "n3")], [spare], [spare]].map(describedWith)).toEqual([3, 1, 1]);
    expect(directory.homeMember).toBeUndefined();
    expect(logger.warn).toHaveBeenCalledTimes(1);
  });

  it.each(["3", "n3"])("that starts before %s finds it when it joins", (given) => {
    const { describedWith, directory } = build(given);
    expect([[], [member(3, "n3")]].map(describedWith)).toEqual([1, 3]);
    expect(directory.isHomeReplaced).toBe(false);
    describedWith([member(2, "n3")]);
    expect(directory.isHomeReplaced).toBe(true);
  });

  it("describes the leader after a failover, until its member returns as a standby", () => {
    const steps = [0xa3, 3].map((id) => [{ ...member(id, "n3"), role: "learner", isStandby: true } as const]);
    expect(steps.map(build("a3").describedWith)).toEqual([1, 3]);
  });

  it("finds its member without a leader, and doesn't go back to the list of a member that lags", () => {
    const { time, nodes, directory } = build("n3");
    for (const node of nodes) node.statusFields = { members: [member(3, "n3")] };
    nodes[1].statusFields = { members: [member(0xa3, "n3")], appliedIndex: 1 as NodeStatus["appliedIndex"] };
    time.advance(3000);
    expect(nodes.map(() => (time.advance(1000), directory.homeMember))).toEqual([3n, 3n, 3n]);
  });
});
