import { NO_PRESSURE, type MemoryPressure } from "@quorate/service";
import type { AnswerParts } from "../call/answer-parts";
import type { AnswerCallback } from "../call/api-method";

/** Why an answer gets no memory: it exceeds the budget, or it had to give way to others. */
export type AnswerRefusal = "answer-too-large" | "too-many-requests";

/** Larger answers count as memory in use until the client has them. */
const FREE_BYTES_MAX = 2 * 1024 * 1024;
/** The same while the process is short of memory. */
const SHORT_FREE_BYTES_MAX = 16 * 1024;

/** An answer that holds memory or waits for some. */
interface Holder {
  bytes: number;
  /** Set while it waits for memory. */
  waiting:
    | {
        readonly bytes: number;
        /** Whether it may exceed the budget if it is the only holder. */
        readonly mayExceed: boolean;
        readonly settled: (refusal: AnswerRefusal | undefined) => void;
      }
    | undefined;
}

/**
 * Limits the memory for answers that come in parts. Answers wait for memory in the order in which they started. If all of
 * them hold some and wait for more, the youngest is refused, because they would block each other.
 */
export class AnswerBudget {
  /** In the order in which they started. */
  readonly #holders = new Set<Holder>();
  #held = 0;

  constructor(
    private readonly options: { readonly bytesMax: number },
    private readonly memory: MemoryPressure = NO_PRESSURE,
  ) {}

  /** True if an answer waits for the memory of others. */
  get hasWaiting(): boolean {
    for (const { waiting } of this.#holders) if (waiting !== undefined) return true;
    return false;
  }

  /** Notes an answer that has arrived. @returns True if it is so large that it needs a claim. */
  counts(bytes: number): boolean {
    this.memory.took(bytes);
    return bytes > (this.memory.isShort ? SHORT_FREE_BYTES_MAX : FREE_BYTES_MAX);
  }

  /** True if a new answer of this size would get its memory at once. */
  hasRoom(bytes: number): boolean {
    return !this.hasWaiting && this.#mayBegin(bytes);
  }

  get bytesMax(): number {
    return this.options.bytesMax;
  }

  /** Bytes held by all answers. */
  get held(): number {
    return this.#held;
  }

  open(): AnswerClaim {
    const holder: Holder = { bytes: 0, waiting: undefined };
    this.#holders.add(holder);
    let reserved = 0;
    return {
      grow: (bytes, settled) => {
        const more = Math.max(0, bytes - reserved);
        reserved -= bytes - more;
        if (more === 0) return settled(undefined);
        if (holder.bytes + more > this.options.bytesMax) return settled("answer-too-large");
        holder.waiting = { bytes: more, mayExceed: false, settled };
        this.#serve();
      },
      reserve: (bytes, settled) => {
        reserved = bytes;
        holder.waiting = { bytes, mayExceed: true, settled: () => settled() };
        this.#serve();
      },
      takeAll: (bytes, settled) => {
        holder.waiting = { bytes, mayExceed: true, settled: () => settled() };
        this.#serve();
      },
      release: () => {
        if (!this.#drop(holder)) return;
        holder.waiting = undefined;
        this.#serve();
      },
    };
  }

  #serve(): void {
    for (;;) {
      const waiting = [...this.#holders].filter((holder) => holder.waiting !== undefined);
      const next = waiting[0];
      if (next?.waiting === undefined) return;
      const { bytes, mayExceed, settled } = next.waiting;
      const fits = next.bytes === 0 ? this.#mayBegin(bytes) : this.#held + bytes <= this.options.bytesMax;
      if (fits || (mayExceed && this.#held === 0)) {
        next.waiting = undefined;
        next.bytes += bytes;
        this.#held += bytes;
        settled(undefined);
        continue;
      }
      const working = [...this.#holders].some((holder) => holder.bytes > 0 && holder.waiting === undefined);
      const youngest = waiting.findLast((holder) => holder.bytes > 0);
      if (working || youngest === undefined) return;
      const yielding = youngest.waiting;
      this.#drop(youngest);
      youngest.waiting = undefined;
      yielding?.settled("too-many-requests");
    }
  }

  /** While the process is short of memory, new answers get a quarter of the budget. One alone gets all of it. */
  #mayBegin(bytes: number): boolean {
    const { bytesMax } = this.options;
    return this.#held + bytes <= (this.memory.isShort && this.#held > 0 ? bytesMax / 4 : bytesMax);
  }

  #drop(holder: Holder): boolean {
    if (!this.#holders.delete(holder)) return false;
    this.#held -= holder.bytes;
    return true;
  }
}

/** The memory of one answer. */
export interface AnswerClaim {
  /** @param settled Called once, possibly at once: with `undefined` when there is memory, otherwise with the reason. */
  grow(bytes: number, settled: (refusal: AnswerRefusal | undefined) => void): void;
  /** Waits for memory before the answer is read. `grow` uses it up first. */
  reserve(bytes: number, settled: () => void): void;
  /**
   * Takes the memory for a whole answer at once, instead of `grow`. It is never refused: if the answer exceeds the budget, it
   * waits until no other answer holds memory.
   */
  takeAll(bytes: number, settled: () => void): void;
  /** Frees the memory and ends a wait. Idempotent. */
  release(): void;
}

/**
 * Joins the parts of a large answer for a caller that doesn't take parts. It waits for memory as long as needed: the answer
 * may belong to a write that has taken effect.
 *
 * @param header The beginning of the answer. Borrowed.
 */
export function joinParts(
  header: Uint8Array,
  parts: AnswerParts,
  answers: AnswerBudget,
  done: AnswerCallback,
): void {
  const claim = answers.open();
  let whole: Uint8Array = new Uint8Array(header);
  let length = whole.length;
  let hasRoom = false;
  const next = (): void =>
    parts.next((part) => {
      if (part.kind === "lost") {
        claim.release();
        return done({ kind: "failed", failure: part.failure });
      }
      const add = (): void => {
        whole.set(part.content, length);
        length += part.content.length;
        if (!part.isLast) return next();
        answerHolding(whole, claim, done);
      };
      if (hasRoom) return add();
      const start = whole;
      claim.takeAll(start.length + part.totalBytes, () => {
        hasRoom = true;
        whole = new Uint8Array(start.length + part.totalBytes);
        whole.set(start);
        add();
      });
    });
  next();
}

/** Answers with bytes that `claim` has memory for, and frees it once they are sent. */
export function answerHolding(bytes: Uint8Array, claim: AnswerClaim, done: AnswerCallback): void {
  let kept = false;
  const release = (): void => claim.release();
  done({ kind: "ok", bytes, hold: { keep: () => void (kept = true), release } });
  if (!kept) release();
}
