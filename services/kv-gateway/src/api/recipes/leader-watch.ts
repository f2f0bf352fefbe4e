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

/** An event with the header that the observer gets. */
export interface ObservedEvent extends LeaderEvent {
  readonly header: ResponseHeader;
}

/**
 * Reads events from a watch stream of its own, one watcher after the other. The stream is paused while events
 * wait here, so a slow observer only holds up itself.
 */
export class LeaderWatch {
  readonly #stream: WatchStream | undefined;
  readonly #events = new Deque<ObservedEvent>();
  #watchId = 0n;
  #compactRevision: number | undefined;
  #refusal: FailureCode | undefined;
  #wake: () => void = () => undefined;
  #isEnded = false;

  /** @param failed Called when the stream fails, possibly before the constructor returns. */
  constructor(
    watch: WatchApi,
    { requireLeader, watchable }: Pick<CallContext, "requireLeader" | "watchable">,
    private readonly failed: (failure: RequestFailure) => void,
  ) {
    // To its client, all watchers of an observer are one watch, which outlives the token.
    const checkRange: WatchableRanges["checkOpenWatch"] = (range) =>
      (this.#refusal ??= watchable?.checkOpenWatch(range));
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
    const watched = { key: range.start, rangeEnd: range.end };
    this.#stream?.receive(createRequest(watchId, watched, fromRevision));
    try {
      while (!this.#isEnded) {
        const event = this.#events.shift();
        if (event !== undefined) {
          yield event;
          continue;
        }
        if (this.#compactRevision !== undefined) throw new WatchCompactedError(this.#compactRevision);
        const woken = new Promise<void>((resolve) => (this.#wake = resolve));
        this.#stream?.drained();
        await woken;
      }
      return undefined;
    } finally {
      this.#stream?.receive({ kind: "cancel", watchId });
    }
  }

  end(): void {
    this.#isEnded = true;
    this.#stream?.end();
    this.#wake();
  }

  /** Queues the events of a response. Returns false if the stream has to wait until they were read. */
  #receive(bytes: Uint8Array): boolean {
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, new Uint8Array(bytes));
    if (this.#refusal !== undefined) {
      this.failed(failureFor("recipe", definiteFailure(this.#refusal)));
      return false;
    }
    if (response.created && response.canceled) {
      const quota = parseQuotaDetails(response.failureDetails);
      this.failed({
        ...definiteFailure(quota ? "quota-exceeded" : "too-many-streams", response.cancelReason),
        quota,
      });
      return false;
    }
    if (signedId(response.watchId) !== this.#watchId) return true; // it belongs to a cancelled watcher
    if (response.canceled) this.#compactRevision = saturatingNumber(response.compactRevision);
    for (const { type, kv } of response.events) {
      if (kv == null) continue;
      const keyValue = toKeyValue(kv);
      const header = { ...responseHeader(response), revision: keyValue.modRevision };
      const isDelete = type === mvccpb.Event.EventType.DELETE;
      this.#events.push({ type: isDelete ? "delete" : "put", keyValue, header });
    }
    if (this.#events.size > 0 || response.canceled) this.#wake();
    return this.#events.size === 0;
  }
}
