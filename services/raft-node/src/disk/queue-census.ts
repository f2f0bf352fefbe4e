// Nothing registers a work queue: it is only a pattern of keys, which programs in any language write. A
// search of the store for that pattern would read every key again and again. But a member counts all keys
// after its start, and sees each new one. So it collects the names of queues while it counts.
import {
  afterPrefix,
  binaryString,
  binaryStringToBytes,
  copyBytes,
  maxOf,
  minOf,
  decodeUtf8,
  utf8,
} from "@quorate/base";
import { keyText, QUEUES_MAX, type CountedQueue } from "@quorate/inspection";
import type { RangeResponse, Revision } from "@quorate/mvcc";
import { PAUSE_SUFFIX } from "@quorate/queue";
import type { StateMachine } from "@quorate/state-machine";

const SLASH = 0x2f;
/** The path segments of keys that hold a job's payload. A job id follows, which begins with 16 digits. */
const DEAD_SEGMENT = utf8("/dead/");
const JOB_SEGMENTS = [utf8("/jobs/"), DEAD_SEGMENT];
const PAUSE_SUFFIX_BYTES = utf8(PAUSE_SUFFIX);
const SEGMENT_BYTES = 6;
const ID_DIGITS = 16;
const NAME_BYTES_MAX = 256;
/**
 * How many jobs at the head of a queue are read to find the oldest. A retried job returns to the head, so the
 * first job may not have waited longest.
 */
const HEAD_JOBS = 16;
/**
 * The most names of queues with dead jobs that are remembered. Names are cheap, unlike counts and metrics, so
 * such a queue can wait in this set until others are cleaned up.
 */
const NAMES_WITH_DEAD_MAX = 10_000;
const NO_REVISION = 0 as Revision;

/** Knows the names of the work queues in the store, and counts their jobs. */
export class QueueCensus {
  /** The names of the queues, as binary strings. */
  readonly #names = new Set<string>();
  /** The queues that have had a dead job, which must raise the alert however many other queues there are. */
  readonly #namesWithDead = new Set<string>();
  /**
   * The prefix of the last job's key. A scan passes many jobs of one queue in a row, and these are skipped.
   */
  #lastJobPrefix: Uint8Array | undefined;

  readonly sawKey = (key: Uint8Array): void => {
    if (this.#lastJobPrefix !== undefined && matchesAt(key, 0, this.#lastJobPrefix)) return;
    const nameBytes = key.length - PAUSE_SUFFIX_BYTES.length;
    if (nameBytes > 0 && nameBytes <= NAME_BYTES_MAX && matchesAt(key, nameBytes, PAUSE_SUFFIX_BYTES)) {
      if (this.#names.size < QUEUES_MAX) this.#names.add(binaryString(key.subarray(0, nameBytes)));
      return;
    }
    const last = Math.min(NAME_BYTES_MAX, key.length - SEGMENT_BYTES - ID_DIGITS);
    for (let offset = 1; offset <= last; offset += 1) {
      if (key[offset] !== SLASH || key[offset + SEGMENT_BYTES - 1] !== SLASH || !isJobAt(key, offset))
        continue;
      this.#lastJobPrefix = copyBytes(key.subarray(0, offset + SEGMENT_BYTES));
      const name = binaryString(key.subarray(0, offset));
      if (this.#names.size < QUEUES_MAX) this.#names.add(name);
      if (matchesAt(key, offset, DEAD_SEGMENT) && this.#namesWithDead.size < NAMES_WITH_DEAD_MAX)
        this.#namesWithDead.add(name);
      return;
    }
  };

  /**
   * Counts the jobs of each queue. An empty queue stays listed, so that its metrics don't come and go, until
   * the list is half full.
   */
  count(store: Pick<StateMachine, "inspect">): CountedQueue[] {
    const isFull = this.#names.size >= QUEUES_MAX / 2;
    return [...this.#names, ...this.#overflowQueuesWithDeadJobs(store)].sort().flatMap((name) => {
      const queue = countQueue(name, store);
      const jobs = queue.waiting + queue.delayed + queue.running + queue.dead;
      if (!isFull || jobs > 0 || queue.isPaused === true) return queue;
      this.#names.delete(name);
      this.#lastJobPrefix = undefined;
      return [];
    });
  }

  /** Returns the queues with dead jobs that didn't fit into `#names`, at most `QUEUES_MAX` of them. */
  #overflowQueuesWithDeadJobs(store: Pick<StateMachine, "inspect">): string[] {
    const names: string[] = [];
    for (const name of this.#namesWithDead) {
      if (names.length === QUEUES_MAX) break;
      if (readPart(store, name, "dead").count === 0) {
        this.#namesWithDead.delete(name);
        this.#lastJobPrefix = undefined;
      } else if (!this.#names.has(name)) names.push(name);
    }
    return names;
  }
}

function matchesAt(key: Uint8Array, offset: number, part: Uint8Array): boolean {
  for (let index = 0; index < part.length; index += 1) if (key[offset + index] !== part[index]) return false;
  return true;
}

function isJobAt(key: Uint8Array, offset: number): boolean {
  if (!JOB_SEGMENTS.some((part) => matchesAt(key, offset, part))) return false;
  return key
    .subarray(offset + SEGMENT_BYTES, offset + SEGMENT_BYTES + ID_DIGITS)
    .every((byte) => byte >= 0x30 && byte <= 0x39);
}

/**
 * Reads the keys under `name/part/`.
 *
 * @param limit 0 only counts.
 */
function readPart(
  store: Pick<StateMachine, "inspect">,
  name: string,
  part: string,
  limit = 0,
): RangeResponse {
  const key = binaryStringToBytes(`${name}/${part}/`);
  return readKeys(store, key, afterPrefix(key), limit);
}

function readKeys(
  store: Pick<StateMachine, "inspect">,
  key: Uint8Array,
  rangeEnd: Uint8Array | undefined,
  limit = 0,
): RangeResponse {
  return store.inspect({
    key,
    rangeEnd,
    limit,
    countOnly: limit === 0,
    keysOnly: true,
    revision: NO_REVISION,
    sortOrder: "none",
    sortTarget: "key",
    serializable: true,
    minModRevision: NO_REVISION,
    maxModRevision: NO_REVISION,
    minCreateRevision: NO_REVISION,
    maxCreateRevision: NO_REVISION,
  });
}

function countQueue(name: string, store: Pick<StateMachine, "inspect">): CountedQueue {
  const read = (part: string, limit = 0): RangeResponse => readPart(store, name, part, limit);
  const ready = read("ready", HEAD_JOBS).kvs;
  const delayed = read("delayed", 1);
  // A delayed job has a key in `taken`, too.
  const running = Math.max(0, read("taken").count - delayed.count);
  const waiting = Math.max(0, read("jobs").count - running - delayed.count);
  // If no worker is left, nobody makes a dead worker's jobs ready again. They have waited since about that
  // worker's last take.
  const abandoned = waiting > 0 && ready.length + running === 0 ? read("jobs", HEAD_JOBS).kvs : [];
  const takenAt = abandoned.length === 0 ? undefined : maxOf(abandoned.map(({ modRevision }) => modRevision));
  const timeOffset = `${name}/delayed/`.length;
  const [due] = delayed.kvs.map(({ key }) =>
    Number(decodeUtf8(key.subarray(timeOffset, timeOffset + ID_DIGITS))),
  );
  return {
    name: keyText(binaryStringToBytes(name)),
    waiting,
    delayed: delayed.count,
    running,
    dead: read("dead").count,
    isPaused: readKeys(store, binaryStringToBytes(name + PAUSE_SUFFIX), undefined).count > 0 || undefined,
    readyRevision: ready.length === 0 ? takenAt : minOf(ready.map(({ modRevision }) => modRevision)),
    dueTime: Number.isNaN(due) ? undefined : due,
  };
}
