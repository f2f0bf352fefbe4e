import { randomChance, seededPrng } from "@quorate/base";
import type { Flags } from "@quorate/lifecycle";
import type { ClusterIdentity } from "@quorate/lineage";
import type { MemberId } from "@quorate/raft";
import { firstEntry, type NodeData, type DataCopy, type Origin } from "./data";
import { ModelledWitnessStore } from "./modelled-witness-store";

/**
 * "sites": the operator also runs standbys, switches and failovers. "witness": all members run with
 * `--witness`.
 */
export const TOPOLOGIES = ["plain", "sites", "witness", "both"] as const;
export type Topology = (typeof TOPOLOGIES)[number];

/** In lower seeds, all raft-nodes have ids in their flags. Tests pin such seeds for what happens in them. */
export const FIRST_SEED_WITHOUT_IDS = 100_000;

/**
 * In two of three seeds from this one on, `quorate recover` takes time, and accidents happen while its prompt
 * is open.
 */
export const FIRST_SEED_WITH_SLOW_RECOVERY = 1_000_000_000;

/** The clock, the random values and the ground truth of one seed of the lifecycle simulation. */
export class SeedContext {
  readonly prng;
  /** True: the machines run raft-nodes on shared brokers. Otherwise they run `quorate member`. */
  readonly isSeparateNode: boolean;
  /** True: the flags of the raft-nodes have their ids. */
  readonly hasIdsInFlags: boolean;
  readonly hasSlowRecovery: boolean;
  /** True: the operator wrongly says that the copies for staging are members that have moved. */
  readonly declaresCopiesMoved: boolean;
  readonly hasSites: boolean;
  readonly hasWitness: boolean;
  readonly witnessStore: ModelledWitnessStore;
  now = 0;
  /** When a process or a leader last made a lasting change. */
  changedAt = 0;
  /** Until then, members that start again because of a recovery may be killed between two steps. */
  interruptsUntil = 0;
  /** An initial member whose disk goes back to before its first start begins the same cluster again. */
  hasCopiedEmptyDisk = false;
  /** The newest backup. All clusters of a seed share their backup target. */
  backup: DataCopy | undefined;
  /**
   * The offset that is added to the terms which gateways see. It falls when all disks are rolled back, so
   * that the terms themselves can stay unique.
   */
  termOffset = 1000;
  readonly origins: Origin[] = [];
  /** The recovered clusters, each with the writes that it began with. */
  readonly recoveries: { readonly origin: Origin; readonly writes: bigint }[] = [];
  /** The clusters whose writes the operator has agreed to lose, each up to a time. */
  readonly confirmedLosses: { readonly origin: Origin; readonly until: number }[] = [];
  readonly #bootstraps = new Map<string, Pick<NodeData, "origin" | "log">>();
  #ids = 100n;
  #terms = 1;
  #writes = 0n;

  /** @param trace Gets a line for everything that happens. */
  constructor(
    seed: number,
    private readonly trace?: (line: string, details?: object) => void,
    topology: Topology = "plain",
  ) {
    this.prng = seededPrng(seed);
    this.isSeparateNode = randomChance(this.prng, 0.25);
    this.hasIdsInFlags = this.isSeparateNode && (seed < FIRST_SEED_WITHOUT_IDS || seed % 3 === 0);
    this.hasSlowRecovery = seed >= FIRST_SEED_WITH_SLOW_RECOVERY && seed % 3 !== 1;
    this.declaresCopiesMoved = seed < FIRST_SEED_WITHOUT_IDS || seed % 2 === 1;
    this.hasSites = topology === "sites" || topology === "both";
    this.hasWitness = topology === "witness" || topology === "both";
    this.witnessStore = new ModelledWitnessStore(this.prng);
  }

  /** Adds a line to the trace, and records that something has changed. */
  recordEvent(text: string, details?: object): void {
    this.changedAt = this.now;
    this.trace?.(`${this.now / 1000} s: ${text}`, details);
  }

  nextId(): MemberId {
    return (this.#ids += 1n) as MemberId;
  }

  /** No two leaders have the same term, although a disk that went back in time could vote twice. */
  nextTerm(): number {
    return (this.#terms += 1);
  }

  nextWrite(): bigint {
    return 1n << (this.#writes += 1n);
  }

  newOrigin(kind: string, replaces: readonly Origin[] = []): Origin {
    const name = `${kind}-${this.origins.length + 1}`;
    this.origins.push({
      name,
      replaces,
      acknowledged: 0n,
      hasRaftGuarantees: !this.hasCopiedEmptyDisk,
      voters: new Set(),
    });
    return this.origins.at(-1)!;
  }

  confirmLoss(origins: readonly Origin[], until = this.now): void {
    for (const origin of origins) this.confirmedLosses.push({ origin, until });
  }

  originsOf({ clusterId, mark }: ClusterIdentity): Origin[] {
    return this.origins.filter(({ identity }) => identity?.clusterId === clusterId && identity.mark === mark);
  }

  /** Returns what each initial member of this cluster creates. */
  bootstrapData(
    { clusterId, mark }: ClusterIdentity,
    { initialMembers }: Flags,
  ): Pick<NodeData, "origin" | "log"> {
    const key = `${clusterId} ${mark}`;
    const bootstrap = this.#bootstraps.get(key) ?? {
      origin: this.newOrigin("founded"),
      // Some clusters begin at an old cluster version, so that accidents also hit the upgrade that precedes
      // the first witness.
      log: [
        firstEntry(
          clusterId,
          this.membersOf(initialMembers),
          undefined,
          this.hasWitness && !this.hasSites ? 9 : undefined,
        ),
      ],
    };
    this.#bootstraps.set(key, bootstrap);
    return bootstrap;
  }

  /** A raft-node has no peer URL, and shows that of its broker. */
  urlOf(name: string): string {
    return this.isSeparateNode && !this.hasIdsInFlags
      ? `http://${name}:2380`
      : `${this.isSeparateNode ? "nats" : "http"}://${name}`;
  }

  membersOf(initialMembers: Flags["initialMembers"]) {
    return initialMembers.map(({ id, name }) => ({
      id: id as MemberId,
      name,
      peerUrls: [this.urlOf(name)],
      clientUrls: [],
    }));
  }
}
