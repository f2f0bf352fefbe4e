import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { MemberId } from "@quorate/raft";
import { EMPTY_MEMBERSHIP, type Membership } from "@quorate/state-machine";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { decodeMembershipChangeRequest, Subjects, type MembershipChangeRequest } from "@quorate/wire";
import { AttributePublisher } from "./attribute-publisher";

const LEADER = 2n as MemberId;
const SELF = {
  id: 1n as MemberId,
  name: "n1",
  peerUrls: [],
  clientUrls: ["http://10.0.0.1:2379"],
  role: "voter" as const,
};

function membershipWith(members: Membership["members"]): Membership {
  return { ...EMPTY_MEMBERSHIP, isBootstrapped: true, members };
}

const UNSTARTED = membershipWith([{ ...SELF, name: "", clientUrls: [] }]);

describe("AttributePublisher", () => {
  let time: VirtualTime;
  let leader: MemberId | undefined;
  let orders: MembershipChangeRequest[];
  let publication: AttributePublisher;

  beforeEach(() => {
    time = new VirtualTime();
    leader = LEADER;
    orders = [];
    const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
    const subjects = new Subjects(parseClusterName("c"));
    network.connect("leader").subscribe(subjects.node(LEADER, "membership"), ({ payload }) => {
      orders.push(decodeMembershipChangeRequest(new Uint8Array(payload)));
    });
    const transport = network.connect("member");
    publication = new AttributePublisher(
      { self: SELF, clusterVersionMax: 3 },
      { transport, subjects, leader: () => leader },
    );
  });

  function tick(): void {
    publication.tick();
    time.advance(100);
  }

  it("asks the leader to publish the name and the client URLs of an unstarted member", () => {
    publication.applied(UNSTARTED);
    tick();
    const { id, name, clientUrls } = SELF;
    const change = { kind: "publish", id, name, clientUrls };
    expect(orders).toMatchObject([{ operation: { kind: "change", request: { changeId: 0n, change } } }]);
  });

  it("asks again if there was no response, but not earlier", () => {
    publication.applied(UNSTARTED);
    tick();
    tick();
    expect(orders).toHaveLength(1);
    time.advance(2000);
    tick();
    expect(orders).toHaveLength(2);
  });

  it("asks a new leader while the request to the former one is still open", () => {
    leader = 3n as MemberId;
    publication.applied(UNSTARTED);
    leader = LEADER;
    tick();
    expect(orders).toHaveLength(1);
  });

  it("asks again at once when another change is applied", () => {
    publication.applied(UNSTARTED);
    time.advance(2001);
    publication.applied(UNSTARTED);
    time.advance(100);
    expect(orders).toHaveLength(2);
  });

  it("is silent once the applied state holds its attributes", () => {
    publication.applied(membershipWith([SELF]));
    tick();
    expect(orders).toEqual([]);
  });

  it("asks again when its client URLs have changed", () => {
    publication.applied(membershipWith([{ ...SELF, clientUrls: [] }]));
    tick();
    expect(orders).toHaveLength(1);
  });

  it("publishes the highest version that it can apply, once the cluster version allows it", () => {
    publication.applied(membershipWith([{ ...SELF, clusterVersionMax: 2 }]));
    tick();
    expect(orders).toEqual([]);
    publication.applied({ ...membershipWith([{ ...SELF, clusterVersionMax: 2 }]), clusterVersion: 2 });
    time.advance(100);
    expect(orders).toMatchObject([
      { operation: { request: { change: { kind: "publish", clusterVersionMax: 3 } } } },
    ]);
  });

  it("is silent without a known leader, and after its removal", () => {
    leader = undefined;
    publication.applied(UNSTARTED);
    tick();
    leader = LEADER;
    publication.applied(membershipWith([]));
    tick();
    expect(orders).toEqual([]);
  });
});
