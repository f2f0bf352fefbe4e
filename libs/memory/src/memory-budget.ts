import { fatalMemory, memoryLimitOf, type MemoryLimit } from "./memory-limit";

const KIB = 1024;
const MIB = 1024 * KIB;

/** What a member and its broker take for their code and their own objects once they have worked. Only the rest can be divided. */
const FIXED_BYTES = 176 * MIB;

/** A container below the least limit gets smaller sizes, down to those for this much. */
const SIZED_BYTES_MIN = 256 * MIB;

/** A lease takes the most while a new leader loads it. */
const LEASE_BYTES = 768;

/** From this limit on, nothing is made slower to save memory. */
export const AMPLE_BYTES = 2048 * MIB;

/** The cache of the current key-values takes the memory that nothing else needs. */
export interface CacheBudget {
  /** It may hold this much even while the process is short of memory. */
  readonly bytesMin: number;
  readonly bytesMax: number;
  /** It grows only while the process could take this much more before it is short of memory. */
  readonly freeBytes: number;
}

/** The sizes of everything that takes much memory, in bytes unless the name says otherwise. */
export interface MemoryBudget {
  readonly limit: MemoryLimit;
  /** From this resident size on, the process collects garbage at once and takes on little new work. */
  readonly shortBytes: number;
  /** From this one on, it also disconnects the clients with the most unread answers. */
  readonly fullBytes: number;

  readonly stateMemtableBytes: number;
  /** RocksDB's cache for data, indexes and filters of the state. */
  readonly blockCacheBytes: number;
  readonly logMemtableBytes: number;
  readonly logCacheBytes: number;
  /** Raft's newest entries. More than `inflightBytes`, so that the next entries for a slow follower are still in memory. */
  readonly entryCacheBytes: number;
  readonly keyValueCache: CacheBudget;
  /** Memory of large responses that is kept for the next ones. */
  readonly keptAnswerBytes: number;
  /** The newest events, for watchers that lag. */
  readonly eventWindowBytes: number;

  readonly uncommittedBytes: number;
  /** Entries on their way to one follower. */
  readonly inflightBytes: number;
  /** Requests of one kind that wait in the gateway. */
  readonly queueBytes: number;
  /** Requests that have arrived only in part, at all ports. */
  readonly incompleteBytes: number;
  /** Large requests that clients may send at once; others wait. `undefined`: all may, which saves them a round trip. */
  readonly largeRequestBytes: number | undefined;
  readonly largeAnswerBytes: number;
  /** The changes that the applier collects before it writes them. An entry with more is written in steps. */
  readonly applyStepBytes: number;
  /** The key-values that the applier reads for the responses of one batch. Further ones are read while they are sent. */
  readonly applyAnswerBytes: number;
  /** A response that must be held whole: by the gateway to send it over NATS or as JSON, and by the applier to sort it in one pass. */
  readonly wholeAnswerBytes: number;
  /** Events that wait for the client of one watch stream. */
  readonly watchStreamBytes: number;
  /** The same for all streams: a new one gets this, divided by their number. */
  readonly watchWindowsBytes: number;
  /** The chunks that all snapshots and backups under way keep, together. */
  readonly transferBytes: number;
  /** Rows that a gateway sorts in memory for a client's snapshot. It converts one snapshot at a time. */
  readonly sortBytes: number;
  readonly connections: number;
  /** Watchers and open streams. See `ClientMemory`. */
  readonly clientBytes: number;
  /** The leases that a leader can hold. */
  readonly leases: number;

  /** New objects of one thread between two collections. */
  readonly youngBytes: number;
  /** Garbage of one thread, buffers included, when memory is short. */
  readonly garbageBytes: number;
  /** An idle thread shrinks its heap after this long. V8 then drops its optimized code too, which slows the next burst by a tenth. */
  readonly shrinkAfterMs: number;
  /** The allocator returns a freed block of this size to the system at once. Smaller ones are used again, which is faster. */
  readonly returnedBlockBytes: number;
  /** The pools of the allocator. `undefined`: one for each thread, which is faster. */
  readonly arenas: number | undefined;

  /** By how much the broker's heap may grow between two collections. So its share of the memory follows its connections. */
  readonly brokerGrowthPercent: number;
  /**
   * Near this size the broker collects garbage without pause. It can't be changed while the broker runs, so it must leave room for all
   * connections that fit into the memory, at about 80 KiB each.
   */
  readonly brokerBytes: number;
  /** Messages that the broker holds for one client that doesn't read. */
  readonly brokerPendingBytes: number;
}

/**
 * Divides the memory of a member. Memtables and the least sizes of the caches fill under any load, and take less than half. The queues and
 * answers are never all full at once, so their sum is more than the rest; `shortBytes` keeps them within it. From 2 GiB on only the caches
 * grow.
 *
 * @param given The value of `--memory-limit`.
 */
export function memoryBudget(given: number | undefined, limit = memoryLimitOf(given)): MemoryBudget {
  const bytes = Math.max(SIZED_BYTES_MIN, limit.availableBytes ?? limit.bytes);
  const spare = bytes - FIXED_BYTES;
  const share = (parts: number, min: number, max: number): number =>
    Math.min(max, Math.max(min, Math.floor(spare / parts / KIB) * KIB));
  const largeAnswerBytes = share(3.5, 24 * MIB, 512 * MIB);
  const shortBytes = bytes - share(2.4, 44 * MIB, 1024 * MIB);
  return {
    limit,
    shortBytes,
    fullBytes: bytes - share(4, 24 * MIB, 512 * MIB),

    stateMemtableBytes: share(7, 12 * MIB, 384 * MIB),
    blockCacheBytes: share(12, 6 * MIB, 8192 * MIB),
    logMemtableBytes: share(24, 6 * MIB, 32 * MIB),
    logCacheBytes: share(100, MIB, 8 * MIB),
    entryCacheBytes: share(40, 2 * MIB, 16 * MIB),
    keyValueCache: {
      bytesMin: share(12, 4 * MIB, 32 * MIB),
      bytesMax: share(2, 4 * MIB, 7168 * MIB),
      freeBytes: Math.floor(shortBytes / 3),
    },
    keptAnswerBytes: share(16, 0, 32 * MIB),
    eventWindowBytes: share(40, 2 * MIB, 32 * MIB),

    uncommittedBytes: share(16, 8 * MIB, 32 * MIB),
    inflightBytes: share(50, 2 * MIB, 8 * MIB),
    queueBytes: share(6, 12 * MIB, 128 * MIB),
    incompleteBytes: share(7, 20 * MIB, 256 * MIB),
    largeRequestBytes: bytes < AMPLE_BYTES ? share(24, 4 * MIB, 32 * MIB) : undefined,
    largeAnswerBytes,
    applyStepBytes: share(48, 4 * MIB, 256 * MIB),
    applyAnswerBytes: 2 * MIB,
    wholeAnswerBytes: share(7, 16 * MIB, 2048 * MIB),
    watchStreamBytes: share(1024, 128 * KIB, MIB),
    watchWindowsBytes: share(48, 2 * MIB, Infinity),
    transferBytes: share(56, 3.5 * MIB, 24 * MIB),
    sortBytes: share(40, 2 * MIB, 16 * MIB),
    connections: Math.min(50_000, Math.floor(spare / (36 * KIB))),
    clientBytes: share(2.5, 0, Infinity),
    leases: Math.floor(spare / 2.5 / LEASE_BYTES),

    youngBytes: spare < 512 * MIB ? 4 * MIB : 8 * MIB,
    shrinkAfterMs: bytes < AMPLE_BYTES ? 2000 : 30_000,
    garbageBytes: share(20, 6 * MIB, 64 * MIB),
    arenas: spare < 512 * MIB ? 2 : undefined,
    returnedBlockBytes: share(100, 2 * MIB, 32 * MIB),

    brokerGrowthPercent: bytes < AMPLE_BYTES ? 100 : 400,
    brokerBytes: share(1.5, 320 * MIB, Infinity),
    brokerPendingBytes: Math.min(64 * MIB, largeAnswerBytes + 8 * MIB),
  };
}

/** The sizes for all memory of the container or machine. Beyond them, clients can get this process killed. */
export function fatalBudget(): MemoryBudget {
  return memoryBudget(fatalMemory());
}
