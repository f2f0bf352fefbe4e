import { forEachInTrace, type Traced } from "../calls/traces";
import type { Watch, WatchEvent } from "../watch/watch";
import { toBucketEntry, type BucketEntry, InvalidValueError, type ValueCodec } from "./bucket-entry";
import type { OutputOf, Schema } from "./schema";
import { withJson } from "../json";

/** A change in a bucket. */
export type BucketEvent<T> = Traced &
  Pick<WatchEvent, "resumeRevision"> &
  (
    | ({
        readonly type: "put";
        /** True if the key didn't exist before. */
        readonly isNew: boolean;
      } & BucketEntry<T>)
    | { readonly type: "delete"; readonly key: string; readonly revision: number }
  );

/**
 * The changes in a bucket: `for await (const event of bucket.watch())`. Only one loop can iterate over a
 * watch.
 */
export class BucketWatch<S extends Schema>
  implements
    AsyncIterable<BucketEvent<OutputOf<S>>>,
    AsyncIterator<BucketEvent<OutputOf<S>>, undefined>,
    AsyncDisposable
{
  /**
   * Resolves when the watch is active, with the last revision before the watch began. The promise never
   * resolves if the watch ends earlier.
   */
  readonly started: Promise<number>;

  constructor(
    private readonly watch: Watch,
    private readonly codec: ValueCodec<S>,
    /**
     * Called for each value that doesn't fit the schema. Without this callback, such a value ends the watch.
     */
    private readonly invalid: ((error: InvalidValueError) => void) | undefined,
  ) {
    this.started = watch.started;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /**
   * Returns the next change. Await each call before the next one.
   *
   * @throws {InvalidValueError} The value doesn't fit the schema. The watch has ended.
   * @throws {WatchCompactedError} The next changes were compacted.
   */
  async next(): Promise<IteratorResult<BucketEvent<OutputOf<S>>, undefined>> {
    for (;;) {
      const { done, value: event } = await this.watch.next();
      if (done === true) return { done, value: undefined };
      try {
        const { traceparent } = event;
        const bucketEvent = await this.#toBucketEvent(event);
        return {
          done: false,
          value: traceparent === undefined ? bucketEvent : Object.assign(bucketEvent, { traceparent }),
        };
      } catch (error) {
        if (error instanceof InvalidValueError && this.invalid !== undefined) {
          this.invalid(error);
          continue;
        }
        await this.return(); // `for await` doesn't call return() when next() throws
        throw error;
      }
    }
  }

  /**
   * Calls `handler` for one event after the other. Each call runs in the OpenTelemetry trace of the write
   * that caused the event. Resolves when the watch ends. If the handler throws, the watch ends.
   */
  forEach(handler: (event: BucketEvent<OutputOf<S>>) => unknown): Promise<void>;
  forEach(
    handler: (event: BucketEvent<OutputOf<S>>) => unknown,
    unexpectedArgument?: unknown,
  ): Promise<void> {
    return forEachInTrace(this, handler, unexpectedArgument);
  }

  /** Ends the watch. `for await` calls it when the loop exits. */
  async return(): Promise<IteratorReturnResult<undefined>> {
    await this.watch.return();
    return { done: true, value: undefined };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.return();
  }

  async #toBucketEvent({
    type,
    revision,
    keyValue,
    isNew,
    resumeRevision,
  }: WatchEvent): Promise<BucketEvent<OutputOf<S>>> {
    if (type === "delete") return { type, key: keyValue.keyText, revision, resumeRevision };
    return withJson({
      type,
      isNew,
      resumeRevision,
      ...toBucketEntry(keyValue, await this.codec.decode(keyValue)),
    });
  }
}
