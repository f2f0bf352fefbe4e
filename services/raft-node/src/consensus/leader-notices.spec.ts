import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId, Term } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { decodeLeaderNotice, Subjects, type LeaderNotice, type NodeMember } from "@quorate/wire";
import { LeaderNotices } from "./leader-notices";

const MEMBER = 1n as MemberId;
const SELF: NodeMember = { id: MEMBER, name: "n1", peerUrls: [], clientUrls: [], role: "voter" };

function build(startedIn: number) {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const heard: LeaderNotice[] = [];
  const gateway = network.connect("gateway");
  gateway.subscribe(subjects.leader, ({ payload }) => {
    if (payload.length > 0) heard.push(decodeLeaderNotice(payload));
  });
  const notices = new LeaderNotices(
    { self: SELF, members: [SELF], startTerm: startedIn as Term, lineage: { clusterId: 1n, ancestors: [] } },
    { transport: network.connect("member"), subjects, leaderLostAfterMs: () => 3000 },
  );
  const run = (): LeaderNotice[] => {
    time.advance(100);
    return heard.splice(0);
  };
  return { notices, gateway, subjects, run };
}

describe("LeaderNotices", () => {
  it("publishes at its start that this member no longer leads, in the last known term", () => {
    const { notices, run } = build(3);
    notices.start();
    const [first] = run();
    expect(first).toMatchObject({ sender: MEMBER, term: 3 });
    expect(first!.leader).toBeUndefined();
  });

  it("counts its reconnects in every later notice", () => {
    const { notices, gateway, subjects, run } = build(3);
    notices.start();
    run();
    notices.reconnected();
    gateway.publish(subjects.leader, new Uint8Array(0));
    expect(run()).toMatchObject([{ reconnects: 1 }, { reconnects: 1 }]);
  });

  it("publishes each change, and answers requests", () => {
    const { notices, gateway, subjects, run } = build(3);
    notices.start();
    run();
    notices.leadershipChanged({ term: 4 as Term, leader: MEMBER });
    expect(run()).toMatchObject([{ term: 4, leader: MEMBER }]);
    gateway.publish(subjects.leader, new Uint8Array(0));
    expect(run()).toMatchObject([{ term: 4, leader: MEMBER }]);
  });
});
