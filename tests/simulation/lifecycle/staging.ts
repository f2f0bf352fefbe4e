import { randomPick } from "@quorate/base";
import { copyDisk } from "./data";
import type { Machine } from "./machine";
import type { World } from "./world";

/** The link comes up once all copies have served together for this long, or at once if they may not start. */
const ISOLATION_MS = 11_000;

/**
 * A copy of a whole cluster at new addresses, which starts behind a link that is down. Its data count as
 * those of another origin, so the rule that no member takes messages of another cluster finds any meeting
 * with the original.
 */
export class Staging {
  readonly machines: readonly Machine[];
  #servingSince: number | undefined;

  private constructor(
    private readonly world: World,
    originals: readonly Machine[],
  ) {
    const source = originals[0]!.disk.data!.origin!;
    const origin = world.newOrigin("copied");
    origin.acknowledged = source.acknowledged;
    origin.hasRaftGuarantees = source.hasRaftGuarantees;
    const givenPeers = originals.map(({ url }) => `${url}.staging`);
    // An operator who declares a copy to be the moved member accepts that it yields to each recovery of its
    // cluster.
    if (world.declaresCopiesMoved) world.confirmLoss([origin], Infinity);
    this.machines = originals.map(({ flags, disk, url }, index) => {
      const movedFrom = world.declaresCopiesMoved ? url : undefined;
      const copy = world.addMachine(
        { ...flags, seedPeerUrls: givenPeers, movedFrom, forceNewCluster: false },
        givenPeers[index],
      );
      copy.disk = {
        ...copyDisk(disk),
        data: { ...disk.data!, origin },
        stagedRestore: undefined,
        inPlaceIntent: undefined,
      };
      world.network.isolate(copy);
      copy.start();
      return copy;
    });
  }

  /** Copies the members of a cluster, if all of them run at their listed addresses. */
  static of(world: World, { node }: Machine): Staging | undefined {
    const leader = node?.leader;
    if (world.isSeparateNode || leader === undefined) return undefined;
    const originals = world.machines.filter(
      (machine) => machine.node && leader.acknowledging().includes(machine.node),
    );
    const isComplete = leader.membership.members.every(({ id, peerUrls }) =>
      originals.some(
        (original) =>
          original.node?.id === id &&
          original.url === peerUrls[0] &&
          original.disk.data!.commit === leader.data.log.length,
      ),
    );
    return isComplete ? new Staging(world, originals) : undefined;
  }

  tick(): void {
    const { now, network } = this.world;
    this.#servingSince = this.machines.every(({ node }) => node?.leader)
      ? (this.#servingSince ?? now)
      : undefined;
    const isAnyRunning = this.machines.some(({ node }) => node !== undefined);
    const neverServes = !this.world.declaresCopiesMoved && !isAnyRunning;
    if (neverServes || now - (this.#servingSince ?? now) >= ISOLATION_MS) network.join();
  }

  /** A copy restarts, or heals. A healed member knows nothing of the move. */
  disturb(): void {
    const machine = randomPick(this.world.prng, this.machines);
    const { node, disk } = machine;
    if (node?.leader !== undefined && randomPick(this.world.prng, [true, false]))
      disk.corruption = { part: "log", why: "damage", explanation: "", isOnlyCopy: false, memberId: node.id };
    machine.restart();
  }
}
