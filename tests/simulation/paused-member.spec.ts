import { seededPrng, decodeUtf8, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { etcdserverpb, saturatingNumber } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import { PausableProcess } from "./pausable-process";
import { ProcessClock } from "./process-clock";
import { SimulatedFanout } from "./simulated-fanout";
import type { SimulatedMember } from "./simulated-member";
import { SimulatedWatchGateway } from "./simulated-watch-gateway";
import { SmallCluster } from "./small-cluster";

const KEY = utf8("key");
/** The cluster's first put has revision 2, and its value is "1". */
const MISSED = { count: 12, last: 14 };
const ALL_VALUES = Array.from({ length: 1 + MISSED.count }, (_, index) => `${index + 1}`);

/** A raft-node with a fan-out and a gateway, which are paused together as in `quorate member`. */
class WatchedMember {
  readonly #services: PausableProcess[] = [];
  readonly #gateway: SimulatedWatchGateway;

  constructor(
    private readonly cluster: SmallCluster,
    private readonly home: SimulatedMember,
  ) {
    const fanoutOptions = { name: "f", windowBytesMax: 10_000, historyChunkBytes: 300 };
    new SimulatedFanout(fanoutOptions, { ...this.#pausable(), home }).start();
    const gatewayOptions = { name: "w", streamWindowBytes: 10_000, largeAnswerBytesMax: 10_000 };
    this.#gateway = new SimulatedWatchGateway(gatewayOptions, this.#pausable());
    this.#gateway.start();
  }

  /** @returns The values that the watcher gets from now on, and its end. */
  watch(startRevision: number): readonly string[] {
    const received: string[] = [];
    const write = (bytes: Uint8Array): boolean => {
      const { events, canceled, compactRevision } = etcdserverpb.WatchResponse.decode(bytes);
      for (const { kv } of events) received.push(decodeUtf8(kv!.value!));
      if (canceled) received.push(`compacted at ${saturatingNumber(compactRevision)}`);
      return true;
    };
    const fail = (): void => void received.push("failed");
    this.#gateway.open({ write, writeShared: (shared) => shared.sendEach(write), fail }, fail)!.receive({
      kind: "create",
      range: { key: KEY, rangeEnd: undefined },
      startRevision: startRevision as Revision,
      watchId: 0n,
      ...{ prevKv: false, noPut: false, noDelete: false, progressNotify: false, fragment: false },
    });
    return received;
  }

  /**
   * The others write and compact at the end of the pause. The messages to this raft-node are lost meanwhile.
   */
  async missWrites(pauseMs: number): Promise<void> {
    const { cluster, home } = this;
    cluster.network.disconnect(home.name);
    home.pause();
    for (const service of this.#services) service.pause();
    await cluster.advance(pauseMs);
    expect(await cluster.write(MISSED.count, KEY)).toBe(MISSED.count);
    const bytes = etcdserverpb.CompactionRequest.encode({ revision: MISSED.last }).finish();
    const compaction = cluster.send({ kind: "compact", bytes });
    await cluster.advance(500);
    expect(compaction.outcome?.kind).toBe("ok");
    // The worst order: the raft-node applies the compaction before the fan-out runs again, and the gateway
    // comes last.
    home.resume();
    cluster.network.reconnect(home.name);
    await cluster.advance(4000);
    expect(home.node!.status().compactRevision).toBe(MISSED.last);
    for (const service of this.#services) {
      service.resume();
      await cluster.advance(100);
    }
    await cluster.advance(8000);
  }

  #pausable(): ConstructorParameters<typeof SimulatedWatchGateway>[1] {
    const { cluster } = this;
    const hooks = { receiving: () => undefined, sending: () => undefined, isEnd: () => false };
    const time = new PausableProcess(new ProcessClock(cluster.time), hooks);
    this.#services.push(time);
    const network = {
      connect: (name: string): Transport => time.wrapTransport(cluster.network.connect(name)),
      crash: (name: string): void => cluster.network.crash(name),
    };
    return { time, network, prng: seededPrng(1), subjects: cluster.subjects };
  }
}

async function watchAtFollower(
  logKeepEntries: number,
): Promise<{ readonly member: WatchedMember; readonly heard: readonly string[] }> {
  const cluster = new SmallCluster(1, { logKeepEntries });
  await cluster.advance(4000);
  const member = new WatchedMember(cluster, cluster.followers[0]!);
  await cluster.advance(1000);
  const received = member.watch(2);
  await cluster.write(1, KEY);
  expect(received).toEqual(["1"]);
  return { member, heard: received };
}

describe("a watch at a follower that is paused while the others compact", () => {
  it.each([5000, 60_000])("gets all events that the member applies from the log, after %i ms", async (ms) => {
    const { member, heard } = await watchAtFollower(5000);
    await member.missWrites(ms);
    expect(heard).toEqual(ALL_VALUES);
  });

  it("ends as compacted if the member catches up by a snapshot", async () => {
    const { member, heard } = await watchAtFollower(2);
    await member.missWrites(5000);
    expect(heard).toEqual(["1", `compacted at ${MISSED.last}`]);
  });
});
