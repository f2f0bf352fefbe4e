// Nothing registers a work queue: it is only a pattern of keys, which programs in any language write. A search of the store for that
// pattern would read every key again and again. But a member counts all keys after its start, and sees each new one. So it notes the names
// of queues on that way.
import {
  afterPrefix,
  binaryString,
  bytesOfBinaryString,
  copyOf,
  maxOf,
  minOf,
  textOf,
  utf8,
} from "@quorate/base";
import { keyText, QUEUES_MAX, type CountedQueue } from "@quorate/inspection";
import type { RangeResponse, Revision } from "@quorate/mvcc";
import { PAUSE_SUFFIX } from "@quorate/queue";
import type { StateMachine } from "@quorate/state-machine";

const SLASH = 0x2f;
/** The parts that hold a job's payload. An id follows, which begins with 16 digits. */
const DEAD = utf8("/dead/");
const PARTS = [utf8("/jobs/"), DEAD];
const PAUSE = utf8(PAUSE_SUFFIX);
const PART_BYTES = 6;
const DIGITS = 16;
const NAME_BYTES_MAX = 256;
/** A job that is tried again returns to the head of its queue, so the first job may not have waited longest. */
const HEAD_JOBS = 16;
/** Names are cheap, unlike counts and metrics. So a queue with dead jobs can wait here until others are cleaned up. */
const NAMES_WITH_DEAD_MAX = 10_000;
const NONE = 0 as Revision;

/** Knows the names of the work queues in the store, and counts their jobs. */
export class QueueCensus {
  /** As binary strings. */
  readonly #names = new Set<string>();
  /** The queues that have had a dead job, which must raise the alert however many other queues there are. */
  readonly #namesWithDead = new Set<string>();
  /** The prefix of the last job. A count passes many jobs of one queue. */
  #lastPart: Uint8Array | undefined;

  readonly sawKey = (key: Uint8Array): void => {
    if (this.#lastPart !== undefined && hasAt(key, 0, this.#lastPart)) return;
    const nameBytes = key.length - PAUSE.length;
    if (nameBytes > 0 && nameBytes <= NAME_BYTES_MAX && hasAt(key, nameBytes, PAUSE)) {
      if (this.#names.size < QUEUES_MAX) this.#names.add(binaryString(key.subarray(0, nameBytes)));
      return;
    }
    const last = Math.min(NAME_BYTES_MAX, key.length - PART_BYTES - DIGITS);
    for (let at = 1; at <= last; at += 1) {
      if (key[at] !== SLASH || key[at + PART_BYTES - 1] !== SLASH || !isJobAt(key, at)) continue;
      this.#lastPart = copyOf(key.subarray(0, at + PART_BYTES));
      const name = binaryString(key.subarray(0, at));
      if (this.#names.size < QUEUES_MAX) this.#names.add(name);
      if (hasAt(key, at, DEAD) && this.#namesWithDead.size < NAMES_WITH_DEAD_MAX)
        this.#namesWithDead.add(name);
      return;
    }
  };

  /** An empty queue stays listed, so that its metrics don't come and go, until its place may be needed. */
  count(store: Pick<StateMachine, "inspect">): CountedQueue[] {
    const isFull = this.#names.size >= QUEUES_MAX / 2;
    return [...this.#names, ...this.#furtherWithDead(store)].sort().flatMap((name) => {
      const queue = countQueue(name, store);
      const jobs = queue.waiting + queue.delayed + queue.running + queue.dead;
      if (!isFull || jobs > 0 || queue.isPaused === true) return queue;
      this.#names.delete(name);
      this.#lastPart = undefined;
      return [];
    });
  }

  /** Returns queues with dead jobs that have no place among the others, at most as many again. */
  #furtherWithDead(store: Pick<StateMachine, "inspect">): string[] {
    const found: string[] = [];
    for (const name of this.#namesWithDead) {
      if (found.length === QUEUES_MAX) break;
      if (readPart(store, name, "dead").count === 0) {
        this.#namesWithDead.delete(name);
        this.#lastPart = undefined;
      } else if (!this.#names.has(name)) found.push(name);
    }
    return found;
  }
}

function hasAt(key: Uint8Array, at: number, part: Uint8Array): boolean {
  for (let place = 0; place < part.length; place += 1) if (key[at + place] !== part[place]) return false;
  return true;
}

function isJobAt(key: Uint8Array, at: number): boolean {
  if (!PARTS.some((part) => hasAt(key, at, part))) return false;
  return key
    .subarray(at + PART_BYTES, at + PART_BYTES + DIGITS)
    .every((byte) => byte >= 0x30 && byte <= 0x39);
}

/** @param limit 0 only counts. */
function readPart(
  store: Pick<StateMachine, "inspect">,
  name: string,
  part: string,
  limit = 0,
): RangeResponse {
  const key = bytesOfBinaryString(`${name}/${part}/`);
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
    revision: NONE,
    sortOrder: "none",
    sortTarget: "key",
    serializable: true,
    minModRevision: NONE,
    maxModRevision: NONE,
    minCreateRevision: NONE,
    maxCreateRevision: NONE,
  });
}

function countQueue(name: string, store: Pick<StateMachine, "inspect">): CountedQueue {
  const read = (part: string, limit = 0): RangeResponse => readPart(store, name, part, limit);
  const ready = read("ready", HEAD_JOBS).kvs;
  const delayed = read("delayed", 1);
  // A delayed job has a key in `taken`, too.
  const running = Math.max(0, read("taken").count - delayed.count);
  const waiting = Math.max(0, read("jobs").count - running - delayed.count);
  // Without any worker, nobody makes the jobs of a dead one ready. They wait since about its last take.
  const abandoned = waiting > 0 && ready.length + running === 0 ? read("jobs", HEAD_JOBS).kvs : [];
  const takenAt = abandoned.length === 0 ? undefined : maxOf(abandoned.map(({ modRevision }) => modRevision));
  const timeAt = `${name}/delayed/`.length;
  const [due] = delayed.kvs.map(({ key }) => Number(textOf(key.subarray(timeAt, timeAt + DIGITS))));
  return {
    name: keyText(bytesOfBinaryString(name)),
    waiting,
    delayed: delayed.count,
    running,
    dead: read("dead").count,
    isPaused: readKeys(store, bytesOfBinaryString(name + PAUSE_SUFFIX), undefined).count > 0 || undefined,
    readyRevision: ready.length === 0 ? takenAt : minOf(ready.map(({ modRevision }) => modRevision)),
    dueTime: Number.isNaN(due) ? undefined : due,
  };
}
