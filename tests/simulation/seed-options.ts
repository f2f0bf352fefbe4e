import { randomChance, randomInteger, randomPick, type Prng } from "@quorate/base";
import type { Configuration, MemberId } from "@quorate/raft";
import type { QuotaOptions } from "../../services/raft-node/src/space/space-alarm";
import type { AutoCompaction } from "../../services/raft-node/src/space/auto-compaction";
import type { SimulatedClientOptions } from "./simulated-client";
import type { SimulatedMemberOptions } from "./simulated-member-options";
import { randomLimits, type SmallLimits } from "./small-limits";
import { randomStream } from "./streams";
import { layoutOfFormat } from "../../libs/mvcc/testing/old-layouts";

const CLIENTS = 6;
const WATCH_CLIENTS = 4;

/** The seeds above this one have a witness. A random choice would change the seeds of the regressions. */
export const LAST_SEED_WITHOUT_WITNESS = 1_000_000_000;

/** The participants of a seed and their randomly chosen options. */
export interface SeedOptions {
  /** All possible members, the initial ones first. */
  readonly memberIds: readonly MemberId[];
  readonly initialMembers: Configuration;
  readonly hasWitness: boolean;
  /** True if an operator changes the membership. */
  readonly hasOperator: boolean;
  readonly mixesBuilds: boolean;
  /** True if a corrupt disk may lose the end of a log. */
  readonly losesLogs: boolean;
  /** True if logs are so short that a member needs a snapshot after an outage. */
  readonly hasShortLogs: boolean;
  /** The space quota. `undefined`: far more than a run ever writes. */
  readonly quota: QuotaOptions | undefined;
  /** True if an administrator sets and removes quotas of prefixes. */
  readonly hasPrefixQuotas: boolean;
  /** True if a client compacts. */
  readonly compacts: boolean;
  /** Picks the options of one member at random, also for those that are created later. */
  readonly memberOptions: () => MemberOptions;
  readonly limits: SmallLimits;
  /** The mix of requests of each client. */
  readonly mixes: readonly SimulatedClientOptions["mix"][];
  readonly readsSerializably: boolean;
  readonly hasListClients: boolean;
  /**
   * True if these clients mark their transactions as the workers of a queue do, so that they go on during
   * NOSPACE.
   */
  readonly listsUseMargin: boolean;
  readonly fanouts: readonly { readonly windowBytesMax: number; readonly historyChunkBytes: number }[];
  readonly watchGateways: readonly {
    readonly streamWindowBytes: number;
    readonly largeAnswerBytesMax: number;
  }[];
  readonly watchClients: readonly { readonly slowChance: number }[];
}

export type MemberOptions = Omit<SimulatedMemberOptions, "name" | "memberId" | "clusterId" | "configuration">;

/** Generates the options of a seed. The same seed always gives the same options. */
export function generateSeedOptions(seed: number): SeedOptions {
  const prng = randomStream(seed, "cluster");
  const limits = randomLimits(seed);
  const hasWitness = seed > LAST_SEED_WITHOUT_WITNESS;
  const count = randomPick(prng, hasWitness ? [2, 2, 2, 2, 4, 4] : [1, 3, 3, 3, 5]);
  const ids = Array.from(
    { length: count },
    (_, index) => (BigInt(prng.next()) * 16n + BigInt(index + 1)) as MemberId,
  );
  const hasOperator = randomChance(prng, 0.5);
  const spare = hasOperator ? randomInteger(prng, 1, 3) : 0;
  const memberIds = [...ids, ...ids.slice(0, spare).map((id) => (id + 8n) as MemberId)];
  const slow = randomChance(prng, 0.3);
  const compaction = randomPick(prng, ["none", "client", "automatic", "both"] as const);
  const autoCompaction =
    compaction === "automatic" || compaction === "both" ? randomAutoCompaction(prng) : undefined;
  const hasShortLogs = randomChance(prng, 0.5);
  const logKeepEntries = hasShortLogs ? randomPick(prng, [1, 5, 20]) : 5000;
  // The smallest limits in bytes are too small even for members that are only slow.
  const logKeepBytesMax = hasShortLogs ? randomPick(prng, [1000, 5000, 1024 * 1024]) : 1024 * 1024;
  const snapshotChunkBytes = randomPick(prng, [200, 2000, 512 * 1024]);
  const quota = randomChance(prng, 0.4) ? randomQuota(prng) : undefined;
  const listsUseMargin = quota !== undefined && seed % 10 === 0;
  const mixesBuilds = randomChance(prng, hasWitness ? 0.15 : 0.5);
  // A lagging anchor may miss the last lost entries, and so may the members. So a guarantee is only possible
  // with a strict anchor.
  const losesLogs = randomChance(
    hasOperator ? randomStream(seed, "lost logs") : prng,
    hasOperator ? 0.6 : 0.8,
  );
  const strictAnchor = (losesLogs && !hasOperator) || randomChance(prng, 0.2) || losesLogs;
  const commonMemberOptions: Omit<MemberOptions, "cacheBytesMax" | "state"> = {
    logSpeed: { turnMsMax: slow ? 60 : 4, stallChance: slow ? 0.01 : 0, stallMsMax: 3000 },
    applySpeed: { turnMsMax: slow ? 30 : 2, stallChance: 0, stallMsMax: 0 },
    autoCompaction,
    logKeepEntries,
    logKeepBytesMax,
    snapshotChunkBytes,
    strictAnchor,
    limits,
    quota: quota ?? { quotaBytes: Infinity, alarmClearing: "auto" },
    mixesBuilds,
  };
  const memoryPrng = randomStream(seed, "memory of the applier");
  const memberOptions = (): MemberOptions => {
    const cacheBytesMax = randomPick(prng, [1, 300, 1024 * 1024]);
    const layout = limits.inlineBytesMax === undefined ? undefined : layoutOfFormat(4, limits.inlineBytesMax);
    return {
      ...commonMemberOptions,
      cacheBytesMax,
      applyMemory: {
        applyStepBytes: randomPick(memoryPrng, [0, 400, Infinity]),
        applyResponseBytes: randomPick(memoryPrng, [100, 1024 * 1024, 1024 * 1024]),
      },
      state: { cacheBytesMax: 10 * cacheBytesMax, layout, countedRows: 1 },
    };
  };
  const pregenerated = memberIds.map(memberOptions);
  return {
    memberIds,
    initialMembers: { incoming: ids, outgoing: [], learners: [] },
    hasWitness,
    hasOperator,
    mixesBuilds,
    losesLogs,
    hasShortLogs,
    quota,
    hasPrefixQuotas: randomChance(randomStream(seed, "prefix quotas"), 0.3),
    compacts: quota !== undefined || compaction === "client" || compaction === "both",
    memberOptions: () => pregenerated.shift() ?? memberOptions(),
    limits,
    mixes: times(CLIENTS, () => randomPick(prng, ["register", "register", "txn"])),
    readsSerializably: randomChance(randomStream(seed, "serializable reads"), 0.3),
    hasListClients: randomChance(prng, 0.4) || listsUseMargin,
    listsUseMargin,
    fanouts: times(2, () => ({
      windowBytesMax: randomPick(prng, [1, 2000, 1024 * 1024]),
      historyChunkBytes: randomPick(prng, [1, 100, 100_000]),
    })),
    watchGateways: times(2, () => ({
      streamWindowBytes: randomPick(prng, [1024, 1024 * 1024]),
      largeAnswerBytesMax: randomPick(randomStream(seed, "large revisions"), [1, 100, 1024 * 1024]),
    })),
    watchClients: times(WATCH_CLIENTS, () => ({ slowChance: randomPick(prng, [0, 0.1, 0.5]) })),
  };
}

function randomAutoCompaction(prng: Prng): AutoCompaction {
  return randomPick<AutoCompaction>(prng, [
    { mode: "revision", revisions: 10, everyMs: 700 },
    { mode: "periodic", periodMs: 1500 },
  ]);
}

function randomQuota(prng: Prng): QuotaOptions {
  return {
    quotaBytes: randomInteger(prng, 2000, 5000),
    alarmClearing: randomPick(prng, ["auto", "auto", "manual"]),
  };
}

function times<T>(count: number, generate: () => T): T[] {
  return Array.from({ length: count }, generate);
}
