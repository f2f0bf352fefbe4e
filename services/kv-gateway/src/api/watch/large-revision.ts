import { pushAll } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import type { FlowKey } from "@quorate/protocol";
import { watchEventsSize } from "@quorate/wire";
import type { ResponseBudget, MemoryReservation, ResponseRefusal } from "../response-budget";
import { encodeEvents, RESPONSE_HEAD_BYTES_MAX, type ResponseFormat } from "./revision-response-builder";

export interface LargeRevisionOptions {
  readonly revision: Revision;
  readonly flow: FlowKey;
  /**
   * Whether the client gets the revision as fragments, as one response in parts, or as one whole response.
   */
  readonly form: ResponseFormat;
  /** The largest response that the client accepts, in bytes. */
  readonly responseBytesMax: number;
}

/**
 * Collects one watcher's events of a revision that is so large that the fan-out sends it in parts. The client
 * gets the events only when all have arrived, because a revision must be sent as one response, or as
 * consecutive fragments.
 *
 * The memory comes from a shared budget. If the budget has too little, the events are only counted and
 * dropped, and a `RevisionRelay` reads them again.
 */
export class LargeRevision {
  /** The number of events that have arrived, and their size in a response. */
  readonly size = { events: 0, bytes: 0 };
  readonly #reservation: MemoryReservation;
  #parts: Uint8Array[] = [];
  #isReleased = false;
  /** True once the last part of the revision has arrived. */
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
   * Adds the events of a newly arrived part to `size`.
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
   * Buffers the events of one part of the revision.
   *
   * @param onAdded Called once, possibly synchronously. It gets `undefined` when the next part may be added,
   *   or the reason why memory was refused.
   */
  add(
    events: readonly Uint8Array[],
    onAdded: (refusal: ResponseRefusal | undefined) => void,
    isLast = false,
  ): void {
    if (this.#isReleased) return onAdded(undefined);
    const { form } = this.options;
    const parts = encodeEvents(events, form);
    const onMemoryDecision = (refusal: ResponseRefusal | undefined): void => {
      if (refusal === undefined) pushAll(this.#parts, parts);
      else if (form.kind === "whole") return onAdded(refusal);
      else this.release();
      onAdded(undefined);
    };
    this.#reservation.grow(watchEventsSize(events), onMemoryDecision, isLast);
  }

  /** Removes and returns the buffered, encoded events. */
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
