import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { traceHeaders, type TraceContext } from "@quorate/service";
import { lastingPayload, type Transport } from "@quorate/transport";
import type { EventPosition, HistoryChunk, HistoryQuery } from "@quorate/watch";
import {
  decodeHistoryResponse,
  encodeHistoryRequest,
  type AuthStamp,
  type Subjects,
  tryDecode,
} from "@quorate/wire";
import type { FeedFollower } from "./feed-follower";

export interface HistoryReaderOptions {
  /** Bytes of events that one read asks for. */
  readonly chunkBytes: number;
  /** How long a read may take, in milliseconds. */
  readonly answerMs: number;
  /** The pause after a failed read, or one without events because the node lags. */
  readonly retryMs: number;
}

export interface HistoryMessage extends AuthStamp {
  readonly kind: "history";
  /** The events, or the first revision that is not compacted. */
  readonly read: HistoryChunk | (HistoryQuery & { readonly compactRevision: Revision });
}

export interface HistoryReaderDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly follower: FeedFollower;
  readonly fanout: ActorRef<HistoryMessage>;
  readonly wanted: () => HistoryQuery | undefined;
  /** The trace of a watcher that waits for history, if one is traced. */
  readonly trace: () => TraceContext | undefined;
}

/** Reads history from the followed node, one chunk at a time, while a watcher needs it. */
export class HistoryReader {
  #isReading = false;
  #pause: Timer | undefined;
  #closed = false;

  constructor(
    private readonly options: HistoryReaderOptions,
    private readonly dependencies: HistoryReaderDependencies,
  ) {}

  /** Starts the next read, if history is needed and none is running. */
  readNext(): void {
    if (this.#isReading || this.#pause !== undefined || this.#closed) return;
    const query = this.dependencies.wanted();
    if (query === undefined) return;
    const { transport, subjects, follower } = this.dependencies;
    const member = follower.followed;
    if (member === undefined) return this.#later();
    const { chunkBytes: bytesMax, answerMs: timeoutMs } = this.options;
    const request = encodeHistoryRequest({ ...query, bytesMax });
    this.#isReading = true;
    const headers = traceHeaders(this.dependencies.trace());

    transport.request(subjects.node(member, "history"), request, { timeoutMs, headers }, (result) => {
      this.#isReading = false;
      if (this.#closed) return;
      const response =
        result.kind === "answer" ? tryDecode(decodeHistoryResponse, lastingPayload(result)) : undefined;
      // An answer from another position would repeat events.
      if (response === undefined || (response.kind === "events" && response.fromSub !== query.from.sub)) {
        follower.checkNode(member);
        return this.#later();
      }
      const read =
        response.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : { ...query, next: response.next, events: response.events };
      const authVersion = response.kind === "events" ? response.authVersion : undefined;
      this.dependencies.fanout.tell({
        kind: "history",
        read,
        ...(authVersion !== undefined && { authVersion }),
      });
      if ("next" in read && !isBehind(read.next, query.from)) this.#later(); // the node lags
    });
  }

  close(): void {
    this.#closed = true;
    this.#pause?.cancel();
  }

  #later(): void {
    this.#pause = this.dependencies.clock.setTimer(this.options.retryMs, () => {
      this.#pause = undefined;
      this.readNext();
    });
  }
}

function isBehind(place: EventPosition, other: EventPosition): boolean {
  return place.main > other.main || (place.main === other.main && place.sub > other.sub);
}
