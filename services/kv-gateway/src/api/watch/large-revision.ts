import { pushAll } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { FlowKey } from "@quorate/protocol";
import { watchEventsSize } from "@quorate/wire";
import type { ResponseBudget, MemoryReservation, ResponseRefusal } from "../response-budget";
import { encodeEvents, RESPONSE_HEAD_BYTES_MAX, type ResponseFormat } from "./revision-response-builder";

export interface LargeRevisionOptions {
  readonly revision: Revision;
  readonly flow: FlowKey;
  readonly form: ResponseFormat;
  /** The largest response that the client accepts, in bytes. */
  readonly responseBytesMax: number;
}

/**
 * Collects the events of a revision that comes in parts, for one watcher. The client gets them only when all
 * are here, because a revision must be one response, or fragments without other responses between them.
 *
 * The memory comes from a budget. If that has too little, the events are only measured, and a `RevisionRelay`
 * reads them again.
 */
export class LargeRevision {
  /** The number of events that have arrived, and their size in a response. */
  readonly size = { events: 0, bytes: 0 };
  readonly #reservation: MemoryReservation;
  #parts: Uint8Array[] = [];
  #isReleased = false;
  /** True after the last part. */
  isComplete = false;

  constructor(
    readonly options: LargeRevisionOptions,
    private readonly budget: ResponseBudget,
  ) {
    this.#reservation = budget.open(options.flow);
  }

  /** True if the events were dropped for lack of memory. */
  get mustBeReadAgain(): boolean {
    return this.#isReleased;
  }

  /**
   * Counts a part when it arrives.
   *
   * @returns The reason for cancelling the watcher if the revision is too large.
   */
  countPart(events: readonly Uint8Array[]): string | undefined {
    this.size.events += events.length;
    this.size.bytes += watchEventsSize(events);
    const { revision, form, responseBytesMax } = this.options;
    const bytesMax = Math.min(responseBytesMax, form.kind === "whole" ? this.budget.bytesMax : Infinity);
    if (form.kind === "fragments" || RESPONSE_HEAD_BYTES_MAX + this.size.bytes <= bytesMax) return undefined;
    return (
      `quorate: revision ${revision} has more than ${bytesMax} bytes of changes for this watcher. Read the keys and watch ` +
      `from revision ${revision + 1} on, watch without previous values, or watch with fragment`
    );
  }

  /**
   * Buffers a part.
   *
   * @param added Called once, possibly at once: when the next part may follow, or with the reason why none
   *   may.
   */
  add(
    events: readonly Uint8Array[],
    added: (refusal: ResponseRefusal | undefined) => void,
    isLast = false,
  ): void {
    if (this.#isReleased) return added(undefined);
    const { form } = this.options;
    const parts = encodeEvents(events, form);
    const onSettled = (refusal: ResponseRefusal | undefined): void => {
      if (refusal === undefined) pushAll(this.#parts, parts);
      else if (form.kind === "whole") return added(refusal);
      else this.release();
      added(undefined);
    };
    this.#reservation.grow(watchEventsSize(events), onSettled, isLast);
  }

  /** Takes the encoded events. */
  take(): readonly Uint8Array[] {
    return this.#parts.splice(0);
  }

  /** Frees the memory. Idempotent. */
  release(): void {
    this.#isReleased = true;
    this.#parts = [];
    this.#reservation.release();
  }
}
