import { hardMemoryLimit, resolveMemoryLimit, type MemoryLimit } from "./memory-limit";

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The baseline memory of a warmed-up member and its broker, for code and long-lived objects. Only the rest of
 * the limit can be divided.
 */
const BASELINE_BYTES = 176 * MIB;

/**
 * The budgets are computed as if the process had at least this much memory, even in a container that has
 * less.
 */
const BUDGET_BASIS_BYTES_MIN = 256 * MIB;

/** The peak memory usage of one lease. The peak occurs while a new leader loads the leases. */
const LEASE_BYTES = 768;

/** With a memory limit of at least this size, the process never trades speed for lower memory usage. */
export const AMPLE_BYTES = 2048 * MIB;

/** The budget for the cache of current key-values, which uses the memory that nothing else needs. */
export interface CacheBudget {
  /** The cache may hold this much even under memory pressure. */
  readonly bytesMin: number;
  readonly bytesMax: number;
  /**
   * The cache grows only while the process can allocate at least this many more bytes before memory pressure
   * begins.
   */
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

  /** The RocksDB memtables of the state database, which has the key-values. */
  readonly stateMemtableBytes: number;
  /** RocksDB's cache for data, indexes and filters of the state database. */
  readonly blockCacheBytes: number;
  /** The RocksDB memtables of the Raft log's database. */
  readonly logMemtableBytes: number;
  /** RocksDB's block cache for the Raft log's database. */
  readonly logCacheBytes: number;
  /**
   * The cache of the newest Raft entries. It exceeds `inflightBytes`, so that the next entries for a slow
   * follower are still in memory.
   */
  readonly entryCacheBytes: number;
  readonly keyValueCache: CacheBudget;
  /** The pool of buffers that large responses reuse. */
  readonly responsePoolBytes: number;
  /** The window of the newest events, from which lagging watchers catch up. */
  readonly eventWindowBytes: number;

  /** The maximum size of the uncommitted Raft entries at a leader. */
  readonly uncommittedBytes: number;
  /** The maximum size of the Raft entries in flight to one follower. */
  readonly inflightBytes: number;
  /** The maximum total size of the queued requests of one kind in the gateway. */
  readonly queueBytes: number;
  /** The maximum total size of partly received requests, across all listening ports. */
  readonly incompleteBytes: number;
  /**
   * The maximum total size of the large requests that clients may be sending at the same time. Further large
   * requests wait. `undefined` means no limit, which saves a round trip.
   */
  readonly largeRequestBytes: number | undefined;
  /** The maximum total size of the large responses that are in memory at the same time. */
  readonly largeResponseBytes: number;
  /**
   * How many bytes of changes the applier collects before it writes them. A log entry with more changes is
   * written in several steps.
   */
  readonly applyStepBytes: number;
  /**
   * How many bytes of key-values the applier reads for the responses of one apply batch. Further key-values
   * are read while their response is being sent.
   */
  readonly applyResponseBytes: number;
  /**
   * The maximum size of a response that is buffered in full. The gateway buffers a response to send it over
   * NATS or as JSON, and the applier buffers a response to sort it in one pass.
   */
  readonly wholeResponseBytes: number;
  /** The maximum size of the events that are buffered for the client of one watch stream. */
  readonly watchStreamBytes: number;
  /**
   * The total size of the event buffers of all watch streams. The buffer of a new stream gets this size
   * divided by the number of streams.
   */
  readonly watchWindowsBytes: number;
  /** The buffered chunks of all running snapshot transfers and backups together. */
  readonly transferBytes: number;
  /**
   * How many bytes of rows a gateway sorts in memory while it converts a snapshot for a client. A gateway
   * converts one snapshot at a time.
   */
  readonly sortBytes: number;
  /** The maximum number of client connections. */
  readonly connections: number;
  /** The memory for clients' watchers and open gRPC streams. See `ClientMemory`. */
  readonly clientBytes: number;
  /** How many leases a leader can hold. */
  readonly leases: number;

  /** The size of each thread's young generation: the new objects between two minor collections. */
  readonly youngBytes: number;
  /** How much garbage one thread may hold under memory pressure, buffers included. */
  readonly garbageBytes: number;
  /**
   * An idle thread shrinks its heap after this long. V8 then drops its optimized code too, which slows the
   * next burst of requests by about 10%.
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
   * By how much the NATS broker's heap may grow between two garbage collections, in percent. Because the
   * limit is relative, the broker's memory usage follows its number of connections.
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
 * Divides the memory limit of a member into budgets. The memtables and the minimum cache sizes fill up under
 * any load, and together take less than half of the memory. The budgets for queues and responses are
 * overcommitted, because they are never all full at once. When the RSS reaches `pressureBytes`, backpressure
 * keeps them within the remaining memory. Above a limit of 2 GiB, only the caches grow.
 *
 * @param configuredLimit The value of `--memory-limit`.
 */
export function memoryBudget(
  configuredLimit: number | undefined,
  limit = resolveMemoryLimit(configuredLimit),
): MemoryBudget {
  const totalBytes = Math.max(BUDGET_BASIS_BYTES_MIN, limit.availableBytes ?? limit.bytes);
  const divisibleBytes = totalBytes - BASELINE_BYTES;
  /** Returns `divisibleBytes / divisor`, rounded down to whole KiB and kept between `min` and `max`. */
  const clampedShare = (divisor: number, min: number, max: number): number =>
    Math.min(max, Math.max(min, Math.floor(divisibleBytes / divisor / KIB) * KIB));
  const largeResponseBytes = clampedShare(3.5, 24 * MIB, 512 * MIB);
  const pressureBytes = totalBytes - clampedShare(2.4, 44 * MIB, 1024 * MIB);
  return {
    limit,
    pressureBytes,
    criticalBytes: totalBytes - clampedShare(4, 24 * MIB, 512 * MIB),

    stateMemtableBytes: clampedShare(7, 12 * MIB, 384 * MIB),
    blockCacheBytes: clampedShare(12, 6 * MIB, 8192 * MIB),
    logMemtableBytes: clampedShare(24, 6 * MIB, 32 * MIB),
    logCacheBytes: clampedShare(100, MIB, 8 * MIB),
    entryCacheBytes: clampedShare(40, 2 * MIB, 16 * MIB),
    keyValueCache: {
      bytesMin: clampedShare(12, 4 * MIB, 32 * MIB),
      bytesMax: clampedShare(2, 4 * MIB, 7168 * MIB),
      freeBytes: Math.floor(pressureBytes / 3),
    },
    responsePoolBytes: clampedShare(16, 0, 32 * MIB),
    eventWindowBytes: clampedShare(40, 2 * MIB, 32 * MIB),

    uncommittedBytes: clampedShare(16, 8 * MIB, 32 * MIB),
    inflightBytes: clampedShare(50, 2 * MIB, 8 * MIB),
    queueBytes: clampedShare(6, 12 * MIB, 128 * MIB),
    incompleteBytes: clampedShare(7, 20 * MIB, 256 * MIB),
    largeRequestBytes: totalBytes < AMPLE_BYTES ? clampedShare(24, 4 * MIB, 32 * MIB) : undefined,
    largeResponseBytes,
    applyStepBytes: clampedShare(48, 4 * MIB, 256 * MIB),
    applyResponseBytes: 2 * MIB,
    wholeResponseBytes: clampedShare(7, 16 * MIB, 2048 * MIB),
    watchStreamBytes: clampedShare(1024, 128 * KIB, MIB),
    watchWindowsBytes: clampedShare(48, 2 * MIB, Infinity),
    transferBytes: clampedShare(56, 3.5 * MIB, 24 * MIB),
    sortBytes: clampedShare(40, 2 * MIB, 16 * MIB),
    connections: Math.min(50_000, Math.floor(divisibleBytes / (36 * KIB))),
    clientBytes: clampedShare(2.5, 0, Infinity),
    leases: Math.floor(divisibleBytes / 2.5 / LEASE_BYTES),

    youngBytes: divisibleBytes < 512 * MIB ? 4 * MIB : 8 * MIB,
    shrinkAfterMs: totalBytes < AMPLE_BYTES ? 2000 : 30_000,
    garbageBytes: clampedShare(20, 6 * MIB, 64 * MIB),
    arenas: divisibleBytes < 512 * MIB ? 2 : undefined,
    mmapThresholdBytes: clampedShare(100, 2 * MIB, 32 * MIB),

    brokerGrowthPercent: totalBytes < AMPLE_BYTES ? 100 : 400,
    brokerBytes: clampedShare(1.5, 320 * MIB, Infinity),
    brokerPendingBytes: Math.min(64 * MIB, largeResponseBytes + 8 * MIB),
  };
}

/**
 * Returns the budget that results from using all memory of the container or machine. If clients push the
 * usage beyond this budget, the operating system may kill this process.
 */
export function hardLimitBudget(): MemoryBudget {
  return memoryBudget(hardMemoryLimit());
}
