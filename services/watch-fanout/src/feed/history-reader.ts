import type { ActorRef, Clock, Timer } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import { traceHeaders, type TraceContext } from "@quorate/service";
import { lastingPayload, type RequestResult, type Transport } from "@quorate/transport";
import type { EventPosition, HistoryChunk, HistoryQuery } from "@quorate/watch";
import {
  decodeHistoryResponse,
  DecodeError,
  encodeHistoryRequest,
  type AuthStamp,
  type HistoryResponse,
  type Subjects,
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
    const request = encodeHistoryRequest({ ...query, bytesMax, parts: true });
    this.#isReading = true;
    const headers = traceHeaders(this.dependencies.trace());
    const options = headers === undefined ? { timeoutMs } : { timeoutMs, headers };
    transport.request(subjects.node(member, "history"), request, options, (result) => {
      this.#isReading = false;
      if (this.#closed) return;
      const response = responseOf(result);
      if (response === undefined) {
        follower.checkNode(member);
        return this.#later();
      }
      const read =
        response.kind === "compacted"
          ? { ...query, compactRevision: response.compactRevision }
          : chunkOf(query, response);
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

function chunkOf(query: HistoryQuery, response: Extract<HistoryResponse, { kind: "events" }>): HistoryChunk {
  const { from } = query;
  const { fromSub, next, events } = response;
  if (fromSub === from.sub) return { ...query, next, events };
  // A node of an earlier build answers with whole revisions. Only the rest of the first one is needed.
  if (next.main <= from.main) return { ...query, next: from, events: [] };
  const ofRevision = events.filter(({ main }) => main === from.main);
  const behind = { main: (from.main + 1) as Revision, sub: 0 };
  return { ...query, next: behind, events: ofRevision.slice(from.sub) };
}

function isBehind(place: EventPosition, other: EventPosition): boolean {
  return place.main > other.main || (place.main === other.main && place.sub > other.sub);
}

function responseOf(result: RequestResult): HistoryResponse | undefined {
  if (result.kind !== "answer") return undefined;
  try {
    return decodeHistoryResponse(lastingPayload(result));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}
