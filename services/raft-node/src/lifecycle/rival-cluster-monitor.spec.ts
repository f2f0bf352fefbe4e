import { seededPrng, VirtualTime } from "@quorate/base";
import { ACTIVE_RECORD, type Flags } from "@quorate/lifecycle";
import { parseClusterName } from "@quorate/protocol";
import { SILENT_LOGGER } from "@quorate/telemetry";
import { encodeLeaderNotice, Subjects, type LeaderNotice, type NodeStatus } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { RivalClusterMonitor } from "./rival-cluster-monitor";

const SUCCESSOR = { cluster: "c", brokerCluster: "c~9" };

/** @returns What a member does before its first message, if these brokers have called since its start. */
async function checked(callers: readonly (typeof SUCCESSOR)[]): Promise<string[]> {
  const clock = new VirtualTime();
  const done: string[] = [];
  const serverInfos = [{ ...SUCCESSOR, url: "http://m2", name: "m2", ancestors: [{ clusterId: 8n }] }];
  const host = {
    flags: () =>
      ({ brokerClusterName: () => "c", initialMembers: [], hasOwnBroker: true }) as unknown as Flags,
    record: () => ACTIVE_RECORD,
    write: () => Promise.resolve(),
    dataDirOption: "dir",
    hasRecoveryIntent: () => Promise.resolve(false),
    callers: () => callers,
    probeBrokers: () => Promise.resolve({ serverInfos, callers }),
  };
  using watch = new RivalClusterMonitor(
    { memberId: 1n, cluster: "c", lineage: { clusterId: 8n, ancestors: [] } },
    {
      ...{ host, clock, logger: SILENT_LOGGER, subjects: new Subjects(parseClusterName("c")) },
      transport: new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) }).connect("m1"),
      status: () => ({ members: [] }) as unknown as NodeStatus,
      writes: () => ({ writtenAfter: 0, isUnused: false, lacksEntry: () => false }),
      ...{ standbySite: () => undefined, release: () => undefined },
      restart: () => void done.push("restarts"),
      refused: () => void done.push("ends"),
    },
  );
  await watch.checkVoters().then(
    () => done.push("votes"),
    () => undefined,
  );
  return done;
}

describe("a member that has opened its data", () => {
  it("starts again if a recovered member has called meanwhile", async () => {
    expect(await checked([SUCCESSOR])).toEqual(["restarts"]);
  });

  it("doesn't wait for greetings if nobody has called", async () => {
    expect(await checked([])).toEqual(["votes"]);
  });
});

/**
 * @returns The peer URLs that a member calls connected at its sixth look, if m2 of its own cluster and m3 of
 *   `clusterOfM3` answer.
 */
async function connectedAt({ hasLeader = true, clusterOfM3 = 8n }): Promise<readonly string[] | undefined> {
  const clock = new VirtualTime();
  const network = new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) });
  const subjects = new Subjects(parseClusterName("c"));
  const leader = hasLeader ? 2n : undefined;
  for (const [id, clusterId] of [
    [2n, 8n],
    [3n, clusterOfM3],
  ] as const) {
    const transport = network.connect(`m${id}`);
    const member = { id, name: `m${id}`, peerUrls: [`https://m${id}`], clientUrls: [], role: "voter" };
    const notice = { sender: id, term: 1, leader, member, lineage: { clusterId, ancestors: [] } };
    transport.subscribe(subjects.leader, ({ reply }) => {
      if (reply !== undefined)
        transport.publish(reply, encodeLeaderNotice(notice as unknown as LeaderNotice));
    });
  }
  const looks: (readonly string[] | undefined)[] = [];
  using watch = new RivalClusterMonitor(
    { memberId: 1n, cluster: "c", lineage: { clusterId: 8n, ancestors: [] } },
    {
      host: {
        flags: () =>
          ({ brokerClusterName: () => "c", initialMembers: [], hasOwnBroker: true }) as unknown as Flags,
        record: () => ACTIVE_RECORD,
        write: () => Promise.resolve(),
        dataDirOption: "dir",
        hasRecoveryIntent: () => Promise.resolve(false),
        probeBrokers: (_urls, connected) => {
          looks.push(connected?.toSorted());
          return Promise.resolve({});
        },
      },
      ...{ clock, logger: SILENT_LOGGER, subjects, transport: network.connect("m1") },
      status: () => ({ members: [], leader }) as unknown as NodeStatus,
      writes: () => ({ writtenAfter: 0, isUnused: false, lacksEntry: () => false }),
      ...{ standbySite: () => undefined, release: () => undefined },
      ...{ restart: () => undefined, refused: () => undefined },
    },
  );
  void watch.run();
  while (looks.length < 6 && clock.step()) await new Promise(setImmediate);
  return looks[5];
}

describe("a running member", () => {
  it("needs no new connection to the members that answer over the open ones", async () => {
    expect(await connectedAt({})).toEqual(["https://m2", "https://m3"]);
  });

  it("greets everybody while it has no leader", async () => {
    expect(await connectedAt({ hasLeader: false })).toEqual([]);
  });

  it("greets everybody while it meets another cluster", async () => {
    expect(await connectedAt({ clusterOfM3: 9n })).toEqual([]);
  });
});
