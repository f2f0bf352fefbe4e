import { seededPrng, VirtualTime } from "@quorate/base";
import { parseClusterName } from "@quorate/protocol";
import type { LogIndex, MemberId } from "@quorate/raft";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { encodeNodeStatus, Subjects, type NodeStatus } from "@quorate/wire";
import { nodeReadiness } from "./readiness";

const SELF = 1n as MemberId;
const LEADER = 2n as MemberId;
const STATUS = {
  clusterId: 9n,
  members: [],
  alarms: [],
  unsafeOptions: [],
  integrity: { stateScrubs: 0, logScrubs: 0, hashChecks: 0 },
};

// The leader is at index 5000. A member may lag by 100 entries.
function build() {
  const time = new VirtualTime();
  const network = new MemoryNetwork({}, { clock: time, scheduler: time, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const own = {
    leader: LEADER as MemberId | undefined,
    commitIndex: 5000 as LogIndex,
    appliedIndex: 5000 as LogIndex,
    isServing: true,
  };
  const { broker, member } = nodeReadiness(
    { memberId: SELF, lagEntriesMax: 100, responseTimeoutMs: 1000 },
    {
      status: () => own,
      isServing: () => own.isServing,
      transport: network.connect("member"),
      subjects,
    },
  );
  const leader = network.connect("leader");
  const responding = leader.subscribe(subjects.node(LEADER, "status"), ({ reply }) => {
    const status = { ...STATUS, memberId: LEADER, commitIndex: 5000 } as unknown as NodeStatus;
    leader.publish(reply!, encodeNodeStatus(status));
  });
  time.advance(100);
  const faults = (): Record<string, string> => {
    const found: Record<string, string> = {};
    for (const check of [broker, ...member])
      check.run((fault) => {
        if (fault !== undefined) found[check.name] = fault;
      });
    time.advance(2000);
    return found;
  };
  return { own, network, responding, faults };
}

describe("the readiness of a member", () => {
  it("is given once it has applied the entries that the leader has committed", () => {
    const { own, faults } = build();
    expect(faults()).toEqual({});
    own.appliedIndex = 4900 as LogIndex;
    expect(faults()).toEqual({});
  });

  it("is not given to a joining member that has only applied the few entries that it knows of", () => {
    const { own, faults } = build();
    own.commitIndex = own.appliedIndex = 10 as LogIndex;
    expect(faults()).toEqual({ caught_up: "4990 entries behind the leader" });
  });

  it("is not given in a small cluster before a joining member has applied the existing entries", () => {
    const { own, faults } = build();
    own.appliedIndex = 4999 as LogIndex;
    expect(faults()).toEqual({ caught_up: "1 entries behind the leader" });
    own.appliedIndex = 5000 as LogIndex;
    expect(faults()).toEqual({});
    own.appliedIndex = 4999 as LogIndex; // has the same effect as one more commit of the leader
    expect(faults()).toEqual({});
  });

  it("needs a leader that answers", () => {
    const { own, responding, faults } = build();
    responding.unsubscribe();
    expect(faults()).toEqual({ caught_up: "the leader does not answer" });
    own.leader = undefined;
    expect(faults()).toEqual({ caught_up: "no leader is known" });
  });

  it("compares a leader with its own log, without a request", () => {
    const { own, responding, faults } = build();
    responding.unsubscribe();
    own.leader = SELF;
    expect(faults()).toEqual({});
    own.appliedIndex = 4899 as LogIndex;
    expect(faults()).toEqual({ caught_up: "101 entries behind the leader" });
  });

  it("is not given while the data are incomplete, or without a broker", () => {
    const { own, network, faults } = build();
    own.isServing = false;
    expect(faults()).toHaveProperty("serving");
    own.isServing = true;
    network.disconnect("member");
    expect(faults()).toEqual({
      broker_connection: "no connection to a broker",
      caught_up: "the leader does not answer",
    });
  });
});
