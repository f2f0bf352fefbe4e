import { randomPick, seededPrng } from "@quorate/base";
import { RAFT_DEFAULTS, type RaftOptions } from "@quorate/raft";

/** Limits of windows, batches and queues. A small cluster only reaches them if they are small. */
export interface SmallLimits {
  readonly raft: Pick<
    RaftOptions,
    "appendBytesMax" | "inflightMessagesMax" | "inflightBytesMax" | "applyBytesMax"
  >;
  readonly applyBacklogMax: number;
  readonly snapshotWindowChunks: number;
  /** `undefined`: as in production, which is longer than the leases here live. */
  readonly leaseCheckpointMs: number | undefined;
  /** Longer values are large. `undefined`: as in production, where all values of these clients are small. */
  readonly inlineBytesMax: number | undefined;
  readonly gateway: {
    readonly writeBatchesInFlight: number;
    readonly readBatchesInFlight: number;
    readonly queueCallsMax: number;
  };
}

const STREAM = 0x5ea1;

/**
 * Picks the limits for one seed, from a random stream of their own. Each limit is small in some seeds, and as
 * in production in others.
 */
export function randomLimits(seed: number): SmallLimits {
  const prng = seededPrng(seed * 0x1_0000 + STREAM);
  const { inflightMessagesMax, inflightBytesMax, appendBytesMax, applyBytesMax } = RAFT_DEFAULTS;
  const window = randomPick(prng, [
    { appendBytesMax: 200, inflightBytesMax: 400 },
    { appendBytesMax, inflightBytesMax },
  ]);
  return {
    raft: {
      ...window,
      inflightMessagesMax: randomPick(prng, [1, 2, inflightMessagesMax]),
      applyBytesMax: randomPick(prng, [1, 300, applyBytesMax]),
    },
    applyBacklogMax: randomPick(prng, [10, 5000]),
    snapshotWindowChunks: randomPick(prng, [1, 2, 8]),
    gateway: {
      writeBatchesInFlight: randomPick(prng, [1, 2, 8]),
      readBatchesInFlight: randomPick(prng, [1, 4]),
      // Large enough for the last requests of a simulation.
      queueCallsMax: randomPick(prng, [8, 10_000]),
    },
    leaseCheckpointMs: randomPick(prng, [undefined, 300, 1000]),
    inlineBytesMax: randomPick(prng, [undefined, 0, 8]),
  };
}

/** The limits of production. */
export const LARGE_LIMITS: SmallLimits = {
  raft: RAFT_DEFAULTS,
  applyBacklogMax: 5000,
  snapshotWindowChunks: 8,
  leaseCheckpointMs: undefined,
  inlineBytesMax: undefined,
  gateway: { writeBatchesInFlight: 2, readBatchesInFlight: 4, queueCallsMax: 10_000 },
};
