import { Deque } from "@quorate/base";
import { WatchCompactedError, type KeyRange, type ResponseHeader } from "@quorate/client";
import { toKeyValue, responseHeader, type LeaderEvent } from "@quorate/client/internal";
import {
  decodeMessage,
  parseQuotaDetails,
  etcdserverpb,
  mvccpb,
  saturatingNumber,
  signedId,
} from "@quorate/protocol";
import { failureFor } from "../../middleware/auth/permissions";
import type { CallContext, WatchableRanges } from "../../call/api-method";
import { definiteFailure, type FailureCode, type RequestFailure } from "../../call/request-failure";
import type { WatchApi } from "../watch/watch-api";
import type { WatchStream } from "../watch/watch-stream";
import { createRequest } from "./wire-messages";

/** A change of an election's leader key, with the response header to send to the `Observe` client. */
export interface ObservedEvent extends LeaderEvent {
  readonly header: ResponseHeader;
}

/**
 * Reads the events for one `Observe` call from a dedicated watch stream, with one watcher at a time. The
 * stream is paused while unread events are queued here, so a slow client delays only itself.
 */
export class LeaderWatch {
  readonly #stream: WatchStream | undefined;
  readonly #events = new Deque<ObservedEvent>();
  /** The id of the current watcher. Each call of `events` uses a new id. */
  #watchId = 0n;
  /** Set to the store's compact revision if a compaction has cancelled the current watcher. */
  #compactRevision: number | undefined;
  #permissionRefusal: FailureCode | undefined;
  /** Wakes the `events` generator while it waits for a response. */
  #wakeReader: () => void = () => undefined;
  #isEnded = false;

  /** @param failed Called when the stream fails, possibly before the constructor returns. */
  constructor(
    watch: WatchApi,
    { requireLeader, watchable }: Pick<CallContext, "requireLeader" | "watchable">,
    private readonly failed: (failure: RequestFailure) => void,
  ) {
    // The client sees the successive watchers as one watch, which may outlive the client's token. So a new
    // watcher is checked with `checkOpenWatch`, as if it had been open all along.
    const checkRange: WatchableRanges["checkOpenWatch"] = (range) =>
      (this.#permissionRefusal ??= watchable?.checkOpenWatch(range));
    this.#stream = watch.open(
      {
        write: (response) => this.#receive(response),
        writeShared: (shared) => shared.sendEach((response) => this.#receive(response)),
        fail: failed,
      },
      requireLeader,
      undefined,
      undefined,
      watchable && { ...watchable, checkNewWatch: checkRange, checkOpenWatch: checkRange },
    );
  }

  /**
   * Yields the events of a range until {@link end} is called.
   *
   * @throws {WatchCompactedError}
   */
  async *events(range: KeyRange, fromRevision: number): AsyncGenerator<ObservedEvent, undefined> {
    this.#watchId += 1n;
    const watchId = this.#watchId;
    this.#compactRevision = undefined;
    this.#events.drain();
    const watchedRange = { key: range.start, rangeEnd: range.end };
    this.#stream?.receive(createRequest(watchId, watchedRange, fromRevision));
    try {
      while (!this.#isEnded) {
        const event = this.#events.shift();
        if (event !== undefined) {
          yield event;
          continue;
        }
        if (this.#compactRevision !== undefined) throw new WatchCompactedError(this.#compactRevision);
        const nextWakeUp = new Promise<void>((resolve) => (this.#wakeReader = resolve));
        this.#stream?.drained();
        await nextWakeUp;
      }
      return undefined;
    } finally {
      this.#stream?.receive({ kind: "cancel", watchId });
    }
  }

  end(): void {
    this.#isEnded = true;
    this.#stream?.end();
    this.#wakeReader();
  }

  /**
   * Queues the events of a watch response. Returns false if the watch stream must pause until the queued
   * events have been read.
   */
  #receive(bytes: Uint8Array): boolean {
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, new Uint8Array(bytes));
    if (this.#permissionRefusal !== undefined) {
      this.failed(failureFor("recipe", definiteFailure(this.#permissionRefusal)));
      return false;
    }
    if (response.created && response.canceled) {
      const quotaRefusal = parseQuotaDetails(response.failureDetails);
      this.failed({
        ...definiteFailure(quotaRefusal ? "quota-exceeded" : "too-many-streams", response.cancelReason),
        quota: quotaRefusal,
      });
      return false;
    }
    // The response is for an earlier, cancelled watcher.
    if (signedId(response.watchId) !== this.#watchId) return true;
    if (response.canceled) this.#compactRevision = saturatingNumber(response.compactRevision);
    for (const { type, kv } of response.events) {
      if (kv == null) continue;
      const keyValue = toKeyValue(kv);
      const header = { ...responseHeader(response), revision: keyValue.modRevision };
      const isDelete = type === mvccpb.Event.EventType.DELETE;
      this.#events.push({ type: isDelete ? "delete" : "put", keyValue, header });
    }
    if (this.#events.size > 0 || response.canceled) this.#wakeReader();
    return this.#events.size === 0;
  }
}
