import { seededPrng, VirtualTime } from "@quorate/base";
import type { Flags } from "@quorate/lifecycle";
import { parseClusterName } from "@quorate/protocol";
import { SILENT_LOGGER } from "@quorate/service";
import { Subjects, type NodeStatus } from "@quorate/wire";
import { MemoryNetwork } from "../../../../libs/transport/testing/memory-network";
import { RivalClusterMonitor } from "./rival-cluster-monitor";

const SUCCESSOR = { cluster: "c", brokerCluster: "c~9" };

/** @returns What a member does before its first message, if these brokers have called since its start. */
async function checked(callers: readonly (typeof SUCCESSOR)[]): Promise<string[]> {
  const clock = new VirtualTime();
  const done: string[] = [];
  const greetings = [{ ...SUCCESSOR, url: "http://m2", name: "m2", ancestors: [{ clusterId: 8n }] }];
  const host = {
    flags: () => ({ brokersOf: () => "c", founders: [], hasOwnBroker: true }) as unknown as Flags,
    record: () => ({ hasBegun: true }),
    write: () => Promise.resolve(),
    givenDir: "dir",
    hasOrder: () => Promise.resolve(false),
    callers: () => callers,
    hearBrokers: () => Promise.resolve({ greetings, callers }),
  };
  using watch = new RivalClusterMonitor(
    { memberId: 1n, cluster: "c", lineage: { clusterId: 8n, ancestors: [] } },
    {
      ...{ host, clock, logger: SILENT_LOGGER, subjects: new Subjects(parseClusterName("c")) },
      transport: new MemoryNetwork({}, { clock, scheduler: clock, prng: seededPrng(1) }).connect("m1"),
      status: () => ({ members: [] }) as unknown as NodeStatus,
      writes: () => ({ after: 0, isUnused: false, lacks: () => false }),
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
