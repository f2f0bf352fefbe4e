import { hardMemoryLimit, resolveMemoryLimit, type MemoryLimit } from "./memory-limit";

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The baseline memory of a warmed-up member and its broker, for code and long-lived objects. Only the rest of
 * the limit can be divided.
 */
const FIXED_BYTES = 176 * MIB;

/**
 * The smallest memory for which sizes are computed. A container below the minimum limit gets smaller sizes,
 * down to those for this much.
 */
const SIZED_BYTES_MIN = 256 * MIB;

/** The peak memory of one lease, which it reaches while a new leader loads it. */
const LEASE_BYTES = 768;

/** From this limit on, nothing is made slower to save memory. */
export const AMPLE_BYTES = 2048 * MIB;

/** The budget for the cache of current key-values, which uses the memory that nothing else needs. */
export interface CacheBudget {
  /** The cache may hold this much even under memory pressure. */
  readonly bytesMin: number;
  readonly bytesMax: number;
  /** The cache grows only while the process has this much headroom before memory pressure. */
  readonly freeBytes: number;
}

/** The sizes of everything that takes much memory, in bytes unless the name says otherwise. */
export interface MemoryBudget {
  readonly limit: MemoryLimit;
  /**
   * The RSS at which memory pressure begins: the process collects garbage at once, and accepts little new
   * work.
   */
  readonly pressureBytes: number;
  /**
   * The RSS at which memory is critical: the process also disconnects the clients with the most unread
   * responses.
   */
  readonly criticalBytes: number;

  readonly stateMemtableBytes: number;
  /** RocksDB's cache for data, indexes and filters of the state. */
  readonly blockCacheBytes: number;
  readonly logMemtableBytes: number;
  readonly logCacheBytes: number;
  /**
   * The cache of the newest Raft entries. It exceeds `inflightBytes`, so that the next entries for a slow
   * follower are still in memory.
   */
  readonly entryCacheBytes: number;
  readonly keyValueCache: CacheBudget;
  /** The pool of buffers that large responses reuse. */
  readonly keptResponseBytes: number;
  /** The window of the newest events, from which lagging watchers catch up. */
  readonly eventWindowBytes: number;

  readonly uncommittedBytes: number;
  /** The entries in flight to one follower. */
  readonly inflightBytes: number;
  /** The requests of one kind that are queued in the gateway. */
  readonly queueBytes: number;
  /** Requests that have arrived only in part, at all ports. */
  readonly incompleteBytes: number;
  /**
   * The large requests that clients may be sending at the same time. Further ones wait. `undefined` means no
   * limit, which saves a round trip.
   */
  readonly largeRequestBytes: number | undefined;
  readonly largeResponseBytes: number;
  /** The changes that the applier collects before it writes them. An entry with more is written in steps. */
  readonly applyStepBytes: number;
  /**
   * The key-values that the applier reads for the responses of one batch. Further ones are read while they
   * are sent.
   */
  readonly applyResponseBytes: number;
  /**
   * The largest response that is buffered in full: by the gateway to send it over NATS or as JSON, and by the
   * applier to sort it in one pass.
   */
  readonly wholeResponseBytes: number;
  /** Events that wait for the client of one watch stream. */
  readonly watchStreamBytes: number;
  /**
   * The event buffers of all watch streams together. A new stream gets this, divided by the number of
   * streams.
   */
  readonly watchWindowsBytes: number;
  /** The buffered chunks of all running snapshot transfers and backups together. */
  readonly transferBytes: number;
  /** Rows that a gateway sorts in memory for a client's snapshot. It converts one snapshot at a time. */
  readonly sortBytes: number;
  readonly connections: number;
  /** Watchers and open streams. See `ClientMemory`. */
  readonly clientBytes: number;
  /** How many leases a leader can hold. */
  readonly leases: number;

  /** The size of each thread's young generation: the new objects between two minor collections. */
  readonly youngBytes: number;
  /** How much garbage one thread may hold under memory pressure, buffers included. */
  readonly garbageBytes: number;
  /**
   * An idle thread shrinks its heap after this long. V8 then drops its optimized code too, which slows the
   * next burst by a tenth.
   */
  readonly shrinkAfterMs: number;
  /**
   * The mmap threshold of `malloc`: a freed block of this size returns to the system at once. Smaller ones
   * are reused, which is faster.
   */
  readonly mmapThresholdBytes: number;
  /** The number of `malloc` arenas. `undefined` means one for each thread, which is faster. */
  readonly arenas: number | undefined;

  /**
   * By how much the broker's heap may grow between two collections, in percent. So the broker's memory
   * follows its number of connections.
   */
  readonly brokerGrowthPercent: number;
  /**
   * The broker's soft memory limit. Near it, the broker collects garbage continuously. It can't be changed
   * while the broker runs, so it must allow for all connections that fit into the memory, at about 80 KiB
   * each.
   */
  readonly brokerBytes: number;
  /** The messages that the broker buffers for one client that doesn't read. */
  readonly brokerPendingBytes: number;
}

/**
 * Divides the memory limit of a member into budgets. Memtables and the minimum sizes of the caches fill under
 * any load, and take less than half. Queues and responses are overcommitted, because they are never all full
 * at once, and `pressureBytes` keeps them within the rest. From 2 GiB on, only the caches grow.
 *
 * @param configuredLimit The value of `--memory-limit`.
 */
export function memoryBudget(
  configuredLimit: number | undefined,
  limit = resolveMemoryLimit(configuredLimit),
): MemoryBudget {
  const bytes = Math.max(SIZED_BYTES_MIN, limit.availableBytes ?? limit.bytes);
  const divisibleBytes = bytes - FIXED_BYTES;
  const portion = (divisor: number, min: number, max: number): number =>
    Math.min(max, Math.max(min, Math.floor(divisibleBytes / divisor / KIB) * KIB));
  const largeResponseBytes = portion(3.5, 24 * MIB, 512 * MIB);
  const pressureBytes = bytes - portion(2.4, 44 * MIB, 1024 * MIB);
  return {
    limit,
    pressureBytes,
    criticalBytes: bytes - portion(4, 24 * MIB, 512 * MIB),

    stateMemtableBytes: portion(7, 12 * MIB, 384 * MIB),
    blockCacheBytes: portion(12, 6 * MIB, 8192 * MIB),
    logMemtableBytes: portion(24, 6 * MIB, 32 * MIB),
    logCacheBytes: portion(100, MIB, 8 * MIB),
    entryCacheBytes: portion(40, 2 * MIB, 16 * MIB),
    keyValueCache: {
      bytesMin: portion(12, 4 * MIB, 32 * MIB),
      bytesMax: portion(2, 4 * MIB, 7168 * MIB),
      freeBytes: Math.floor(pressureBytes / 3),
    },
    keptResponseBytes: portion(16, 0, 32 * MIB),
    eventWindowBytes: portion(40, 2 * MIB, 32 * MIB),

    uncommittedBytes: portion(16, 8 * MIB, 32 * MIB),
    inflightBytes: portion(50, 2 * MIB, 8 * MIB),
    queueBytes: portion(6, 12 * MIB, 128 * MIB),
    incompleteBytes: portion(7, 20 * MIB, 256 * MIB),
    largeRequestBytes: bytes < AMPLE_BYTES ? portion(24, 4 * MIB, 32 * MIB) : undefined,
    largeResponseBytes,
    applyStepBytes: portion(48, 4 * MIB, 256 * MIB),
    applyResponseBytes: 2 * MIB,
    wholeResponseBytes: portion(7, 16 * MIB, 2048 * MIB),
    watchStreamBytes: portion(1024, 128 * KIB, MIB),
    watchWindowsBytes: portion(48, 2 * MIB, Infinity),
    transferBytes: portion(56, 3.5 * MIB, 24 * MIB),
    sortBytes: portion(40, 2 * MIB, 16 * MIB),
    connections: Math.min(50_000, Math.floor(divisibleBytes / (36 * KIB))),
    clientBytes: portion(2.5, 0, Infinity),
    leases: Math.floor(divisibleBytes / 2.5 / LEASE_BYTES),

    youngBytes: divisibleBytes < 512 * MIB ? 4 * MIB : 8 * MIB,
    shrinkAfterMs: bytes < AMPLE_BYTES ? 2000 : 30_000,
    garbageBytes: portion(20, 6 * MIB, 64 * MIB),
    arenas: divisibleBytes < 512 * MIB ? 2 : undefined,
    mmapThresholdBytes: portion(100, 2 * MIB, 32 * MIB),

    brokerGrowthPercent: bytes < AMPLE_BYTES ? 100 : 400,
    brokerBytes: portion(1.5, 320 * MIB, Infinity),
    brokerPendingBytes: Math.min(64 * MIB, largeResponseBytes + 8 * MIB),
  };
}

/**
 * Returns the budget for all memory of the container or machine. If clients exceed it, the system may kill
 * this process.
 */
export function hardLimitBudget(): MemoryBudget {
  return memoryBudget(hardMemoryLimit());
}
