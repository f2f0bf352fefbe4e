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
/**
 * A job's payload is stored under `QUEUE/jobs/ID`, or under `QUEUE/dead/ID` once the job is dead-lettered.
 * The id begins with 16 digits.
 */
const DEAD_SEGMENT = utf8("/dead/");
const JOB_SEGMENTS = [utf8("/jobs/"), DEAD_SEGMENT];
/** The bytes that follow a queue's name in the key that marks the queue as paused. */
const PAUSE_SUFFIX_BYTES = utf8(PAUSE_SUFFIX);
/** The length of "/jobs/", and of "/dead/". */
const JOB_SEGMENT_BYTES = 6;
const JOB_ID_DIGITS = 16;
const QUEUE_NAME_BYTES_MAX = 256;
/**
 * How many jobs at the head of a queue are read to find the oldest. A retried job returns to the head, so the
 * first job may not have waited longest.
 */
const HEAD_JOBS_TO_READ = 16;
/**
 * The maximum number of remembered names of queues that have dead-lettered jobs. The metrics cover only a
 * limited number of queues. A name costs far less than a queue's counts and metrics, so further names are
 * remembered here. Such a queue enters the metrics once other queues are cleaned up.
 */
const QUEUES_WITH_DEAD_JOBS_MAX = 10_000;
const NO_REVISION = 0 as Revision;

/** Knows the names of the work queues in the store, and counts their jobs. */
export class QueueCensus {
  /** The names of the queues, as binary strings. */
  readonly #queueNames = new Set<string>();
  /**
   * The queues that have had a dead-lettered job. They are kept in a separate set, because a dead-lettered
   * job must raise the monitoring alert even if `#queueNames` is full.
   */
  readonly #queuesWithDeadJobs = new Set<string>();
  /**
   * The key prefix of the last job seen. A scan meets many jobs of one queue in a row, so further keys with
   * this prefix are skipped.
   */
  #lastJobPrefix: Uint8Array | undefined;

  /**
   * Called for each key that the state machine counts. Records the queue's name if the key belongs to a work
   * queue.
   */
  readonly sawKey = (key: Uint8Array): void => {
    if (this.#lastJobPrefix !== undefined && matchesAt(key, 0, this.#lastJobPrefix)) return;
    const queueNameLength = key.length - PAUSE_SUFFIX_BYTES.length;
    if (
      queueNameLength > 0 &&
      queueNameLength <= QUEUE_NAME_BYTES_MAX &&
      matchesAt(key, queueNameLength, PAUSE_SUFFIX_BYTES)
    ) {
      if (this.#queueNames.size < QUEUES_MAX)
        this.#queueNames.add(binaryString(key.subarray(0, queueNameLength)));
      return;
    }
    const lastSegmentOffset = Math.min(QUEUE_NAME_BYTES_MAX, key.length - JOB_SEGMENT_BYTES - JOB_ID_DIGITS);
    for (let offset = 1; offset <= lastSegmentOffset; offset += 1) {
      if (
        key[offset] !== SLASH ||
        key[offset + JOB_SEGMENT_BYTES - 1] !== SLASH ||
        !hasJobSegmentAt(key, offset)
      )
        continue;
      this.#lastJobPrefix = copyBytes(key.subarray(0, offset + JOB_SEGMENT_BYTES));
      const name = binaryString(key.subarray(0, offset));
      if (this.#queueNames.size < QUEUES_MAX) this.#queueNames.add(name);
      if (matchesAt(key, offset, DEAD_SEGMENT) && this.#queuesWithDeadJobs.size < QUEUES_WITH_DEAD_JOBS_MAX)
        this.#queuesWithDeadJobs.add(name);
      return;
    }
  };

  /**
   * Counts the jobs of each queue. An empty queue stays listed, so that its metrics don't come and go. Empty
   * queues are dropped only once the list of queues is half full.
   */
  count(store: Pick<StateMachine, "inspect">): CountedQueue[] {
    const isListHalfFull = this.#queueNames.size >= QUEUES_MAX / 2;
    return [...this.#queueNames, ...this.#overflowQueuesWithDeadJobs(store)].sort().flatMap((name) => {
      const queue = countQueue(name, store);
      const jobCount = queue.waiting + queue.delayed + queue.running + queue.dead;
      if (!isListHalfFull || jobCount > 0 || queue.isPaused === true) return queue;
      this.#queueNames.delete(name);
      this.#lastJobPrefix = undefined;
      return [];
    });
  }

  /**
   * Returns the queues with dead-lettered jobs that didn't fit into `#queueNames`, at most `QUEUES_MAX` of
   * them.
   */
  #overflowQueuesWithDeadJobs(store: Pick<StateMachine, "inspect">): string[] {
    const names: string[] = [];
    for (const name of this.#queuesWithDeadJobs) {
      if (names.length === QUEUES_MAX) break;
      if (readQueueSection(store, name, "dead").count === 0) {
        this.#queuesWithDeadJobs.delete(name);
        this.#lastJobPrefix = undefined;
      } else if (!this.#queueNames.has(name)) names.push(name);
    }
    return names;
  }
}

function matchesAt(key: Uint8Array, offset: number, expectedBytes: Uint8Array): boolean {
  for (let index = 0; index < expectedBytes.length; index += 1)
    if (key[offset + index] !== expectedBytes[index]) return false;
  return true;
}

function hasJobSegmentAt(key: Uint8Array, offset: number): boolean {
  if (!JOB_SEGMENTS.some((part) => matchesAt(key, offset, part))) return false;
  return key
    .subarray(offset + JOB_SEGMENT_BYTES, offset + JOB_SEGMENT_BYTES + JOB_ID_DIGITS)
    .every((byte) => byte >= 0x30 && byte <= 0x39);
}

/**
 * Reads the keys under `queueName/section/`.
 *
 * @param limit The maximum number of keys to return. With 0, the keys are only counted.
 */
function readQueueSection(
  store: Pick<StateMachine, "inspect">,
  queueName: string,
  section: string,
  limit = 0,
): RangeResponse {
  const key = binaryStringToBytes(`${queueName}/${section}/`);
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
  const readSection = (section: string, limit = 0): RangeResponse =>
    readQueueSection(store, name, section, limit);
  const readyJobs = readSection("ready", HEAD_JOBS_TO_READ).kvs;
  const delayedSection = readSection("delayed", 1);
  // A delayed job also has a key under `taken/`, so subtract the delayed jobs.
  const runningCount = Math.max(0, readSection("taken").count - delayedSection.count);
  const waitingCount = Math.max(0, readSection("jobs").count - runningCount - delayedSection.count);
  // If no worker is left, nobody requeues the jobs that a dead worker had taken. Such abandoned jobs have
  // waited since about the time when that worker last took a job.
  const abandonedJobs =
    waitingCount > 0 && readyJobs.length + runningCount === 0
      ? readSection("jobs", HEAD_JOBS_TO_READ).kvs
      : [];
  const lastTakeRevision =
    abandonedJobs.length === 0 ? undefined : maxOf(abandonedJobs.map(({ modRevision }) => modRevision));
  const dueTimeOffset = `${name}/delayed/`.length;
  const [nextDueTime] = delayedSection.kvs.map(({ key }) =>
    Number(decodeUtf8(key.subarray(dueTimeOffset, dueTimeOffset + JOB_ID_DIGITS))),
  );
  return {
    name: keyText(binaryStringToBytes(name)),
    waiting: waitingCount,
    delayed: delayedSection.count,
    running: runningCount,
    dead: readSection("dead").count,
    isPaused: readKeys(store, binaryStringToBytes(name + PAUSE_SUFFIX), undefined).count > 0 || undefined,
    readyRevision:
      readyJobs.length === 0 ? lastTakeRevision : minOf(readyJobs.map(({ modRevision }) => modRevision)),
    dueTime: Number.isNaN(nextDueTime) ? undefined : nextDueTime,
  };
}
