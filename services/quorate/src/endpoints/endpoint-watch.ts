import { startTimer, type Timer, BackOff } from "@quorate/base";
import { AccessError, QuorateError } from "@quorate/client";
import {
  accessReasonOf,
  identifyFailure,
  toQuotaError,
  type LoginSession,
  type RequestLogin,
  type WatchListener,
  type WatchStream,
} from "@quorate/client/internal";
import {
  type GrpcConnection,
  type GrpcStatus,
  type GrpcStream,
  type StreamListener,
  GrpcCode,
} from "@quorate/grpc";
import {
  decodeMessage,
  etcdserverpb,
  mvccpb,
  saturatingNumber,
  signedId,
  wireId,
  grpcPathOf,
} from "@quorate/protocol";
import type { EndpointPool } from "./endpoint-pool";
import {
  hasReliableProgress,
  isSelectedBy,
  ALL_EVENTS_SELECTION,
  UNFILTERED_WATCH_ADVICE,
} from "./progress-fallback";

/**
 * The number that identifies a watcher within its stream. It is also the watch id that is sent to the server.
 */
type WatcherNumber = ReturnType<WatchStream["create"]>;
type WatcherSpec = Parameters<WatchStream["create"]>[0] & { readonly progressNotify?: boolean };
export type Revision = Parameters<WatchStream["create"]>[1];
/**
 * One notification for the listener: a watcher's events, its progress, its creation, or the compaction of its
 * start revision.
 */
type WatchItem = Parameters<WatchListener["receive"]>[0][number];
export type WatchResponse = ReturnType<typeof etcdserverpb.WatchResponse.decode>;

export interface EndpointWatchListener extends Omit<WatchListener, "receive" | "restored"> {
  /** If true, the watch switches to another endpoint (if there is one) when its member has no leader. */
  readonly needsLeader?: boolean;
  /** Called with the events and other notifications of each response. */
  readonly receive?: WatchListener["receive"];
  /**
   * An alternative to `receive`, for a listener that needs the server's raw responses. `delivery` is the
   * response's sequence number. Once the listener has handled the response, it passes that number to the
   * stream's `consumed` method.
   */
  readonly onResponse?: (response: WatchResponse, delivery: number) => void;
}

interface Watcher {
  readonly spec: WatcherSpec;
  /**
   * The first revision that the watcher hasn't received yet. 0 means that the watcher wants only new events.
   */
  next: Revision;
}

/**
 * The flow-control window. While this many received bytes haven't been consumed by the listener, the stream
 * is paused, which makes the server wait.
 */
const UNCONSUMED_BYTES_MAX = 1024 * 1024;

/** Matches the prefix that etcd puts before the error text in a watch response's `cancel_reason`. */
const GO_STATUS_PREFIX = /^rpc error: code = \w+ desc = /;

/**
 * A gRPC watch stream to one of `--endpoints`. When the stream breaks, it is reopened, and each watcher
 * resumes after its last event.
 */
export class EndpointWatch implements WatchStream {
  readonly #watchers = new Map<WatcherNumber, Watcher>();
  /**
   * The watchers that this client has canceled because their start revision was compacted. A watcher stays in
   * this set until the server confirms the cancellation.
   */
  readonly #watchersBeingCanceled = new Set<WatcherNumber>();
  #stream: GrpcStream | undefined;
  #lastWatcherNumber = 0;
  /** The sequence number of the last response that was passed to the listener. */
  #lastDeliveryNumber = 0;
  /** The sequence number and size of each response that the listener has received but not consumed yet. */
  #unconsumedDeliveries: { readonly delivery: number; readonly bytes: number }[] = [];
  readonly #backOff = new BackOff({ firstMs: 50, maxMs: 1000 });
  #reopenTimer: Timer | undefined;
  #isClosed = false;
  /** The login session with which the current stream was opened. */
  #session: LoginSession | undefined;
  /**
   * True after the login was renewed, until the new stream delivers a response. If the stream is refused
   * again in that time, the watch fails instead of logging in endlessly.
   */
  #hasRenewedLogin = false;
  /**
   * True if the watchers request all events of the store and this class filters them. This is the fallback
   * for servers that don't report watch progress reliably.
   */
  #isUnfiltered = false;

  constructor(
    private readonly listener: EndpointWatchListener,
    private readonly pool: EndpointPool,
    /** The user's login, or `undefined` if the client connects without a user. */
    private readonly login: RequestLogin | undefined,
  ) {
    void this.#open();
  }

  /** True while no stream is open, so that requests to create watchers can't be sent yet. */
  get hasUnsentCommands(): boolean {
    return this.#stream === undefined;
  }

  create(spec: WatcherSpec, startRevision: Revision): WatcherNumber {
    this.#lastWatcherNumber += 1;
    const watcherNumber = this.#lastWatcherNumber as WatcherNumber;
    const watcher = { spec, next: startRevision };
    this.#watchers.set(watcherNumber, watcher);
    this.#stream?.send(this.#createRequest(watcherNumber, watcher));
    return watcherNumber;
  }

  /** Asks the server for a progress notification. */
  progress(): void {
    if (this.#isUnfiltered) return;
    this.#stream?.send(etcdserverpb.WatchRequest.encode({ progressRequest: {} }).finish());
  }

  /** Records that the listener has handled all responses up to the sequence number `deliveryNumber`. */
  consumed(deliveryNumber: number): void {
    this.#unconsumedDeliveries = this.#unconsumedDeliveries.filter(
      (unconsumedDelivery) => unconsumedDelivery.delivery > deliveryNumber,
    );
    if (!this.#isFlowWindowFull) this.#stream?.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#reopenTimer?.cancel();
    this.#stream?.cancel();
  }

  get #isFlowWindowFull(): boolean {
    return this.#unconsumedDeliveries.reduce((sum, { bytes }) => sum + bytes, 0) >= UNCONSUMED_BYTES_MAX;
  }

  /**
   * Opens the stream, and creates all watchers on it.
   *
   * @param rejectedSession A login session that the server has rejected. If given, the client logs in again
   *   first.
   */
  async #open(rejectedSession?: LoginSession): Promise<void> {
    let connection: GrpcConnection;
    try {
      if (this.login !== undefined && (rejectedSession !== undefined || !this.login.isReady))
        await this.login.renew(rejectedSession ?? this.login.session);
      connection = await this.pool.connection();
      // Check the server's version for each new stream, because members have different versions during an
      // upgrade.
      if (this.listener.needsReliableProgress === true && !this.#isClosed)
        this.#isUnfiltered = !(await hasReliableProgress(connection, this.login?.session?.token));
    } catch (error) {
      return error instanceof AccessError ? this.#endWithError(error) : this.#openLater();
    }
    if (this.#isClosed) return;
    this.#session = this.login?.session;
    const listener: StreamListener = {
      message: (message) => {
        if (stream === this.#stream) this.#receive(message);
      },
      ended: (status) => {
        if (stream === this.#stream) this.#onStreamEnd(connection, status);
      },
    };
    const needsLeader = this.listener.needsLeader === true && this.pool.addresses.length > 1;
    const stream = connection.openStream(
      grpcPathOf("etcdserverpb.Watch/Watch"),
      this.#session?.token,
      listener,
      needsLeader,
    );
    this.#stream = stream;
    for (const [watcherNumber, watcher] of this.#watchers)
      stream.send(this.#createRequest(watcherNumber, watcher));
  }

  #createRequest(watcherNumber: WatcherNumber, { spec, next }: Watcher): Uint8Array {
    return encodeCreateRequest(watcherNumber, {
      spec: this.#isUnfiltered ? { ...spec, ...ALL_EVENTS_SELECTION } : spec,
      next,
    });
  }

  #openLater(): void {
    if (this.#isClosed) return;
    this.#reopenTimer = startTimer(this.#backOff.next(), () => void this.#open());
  }

  #onStreamEnd(connection: GrpcConnection, status: GrpcStatus): void {
    this.#stream = undefined;
    if (this.#isClosed) return;
    if (status.code !== 0 && status.code !== GrpcCode.UNAVAILABLE) return this.#handleRefusal(status);
    // Tell the user only if no watch fan-out runs, or if the audit log lags. Other failures come from a
    // shutdown or an election, and pass quickly.
    if (status.name === "no-fanout" || status.name === "audit-log-behind") this.listener.interrupted?.();
    this.pool.failOver(connection);
    this.#openLater();
  }

  #handleRefusal(refusal: Omit<GrpcStatus, "code">): void {
    const message = `the watch was refused: ${refusal.message}`;
    const quotaError = toQuotaError(refusal, message);
    if (quotaError !== undefined) return this.#endWithError(quotaError);
    const failure = identifyFailure(refusal.name, refusal.message.replace(GO_STATUS_PREFIX, ""));
    const accessDenialReason = accessReasonOf(failure);
    if (accessDenialReason === undefined)
      return this.#endWithError(new QuorateError("UNKNOWN", message, "definite", { failure }));
    if (accessDenialReason === "permission-denied" && this.#isUnfiltered)
      return this.#endWithError(
        new AccessError(accessDenialReason, "PERMISSION_DENIED", `${message}. ${UNFILTERED_WATCH_ADVICE}`, {
          failure,
        }),
      );
    if (this.#session === undefined || this.#hasRenewedLogin || accessDenialReason === "permission-denied")
      return this.#endWithError(
        new AccessError(accessDenialReason, "PERMISSION_DENIED", message, { failure }),
      );
    this.#hasRenewedLogin = true;
    const refusedStream = this.#stream;
    this.#stream = undefined;
    refusedStream?.cancel();
    void this.#open(this.#session);
  }

  #endWithError(error: Error): void {
    if (this.#isClosed) return;
    this.close();
    this.listener.failed(error);
  }

  #receive(message: Uint8Array): void {
    if (this.#isClosed) return;
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, message);
    const { canceled, compactRevision, cancelReason, failure: name, failureDetails: details } = response;
    if (canceled === true && this.#watchersBeingCanceled.delete(toWatcherNumber(response))) return;
    if (canceled === true && !(saturatingNumber(compactRevision ?? 0) > 0)) {
      return this.#handleRefusal({
        message: cancelReason || "the server gives no reason",
        ...(name && { name, details }),
      });
    }
    this.#backOff.reset();
    this.#hasRenewedLogin = false;
    this.#lastDeliveryNumber += 1;
    this.#unconsumedDeliveries.push({ delivery: this.#lastDeliveryNumber, bytes: message.length });
    if (this.#isFlowWindowFull) this.#stream?.pause();
    const items = this.#toItems(response);
    this.listener.receive?.(items, this.#lastDeliveryNumber);
    this.listener.onResponse?.(response, this.#lastDeliveryNumber);
  }

  #toItems(response: WatchResponse): WatchItem[] {
    const watcherNumber = toWatcherNumber(response);
    const revision = saturatingNumber(response.header?.revision ?? 0) as Revision;
    const watcher = this.#watchers.get(watcherNumber);
    if (watcher === undefined) {
      // A response with the watch id -1 is a progress notification for all watchers.
      return watcherNumber === -1
        ? [{ kind: "progress", revision, watchers: [...this.#watchers.keys()] }]
        : [];
    }
    if (response.canceled === true) {
      this.#cancelCompactedWatcher(watcherNumber);
      const compactRevision = saturatingNumber(response.compactRevision ?? 0) as Revision;
      return [{ kind: "compacted", watcher: watcherNumber, compactRevision }];
    }
    if (response.created === true) {
      if (watcher.next === 0) watcher.next = (revision + 1) as Revision;
      return [{ kind: "created", watcher: watcherNumber, next: watcher.next, revision }];
    }
    const events = response.events ?? [];
    if (events.length === 0) {
      // Advance the revision to resume from. Otherwise a watcher of keys that never change would fall behind
      // the compaction, and couldn't resume.
      if (watcher.spec.progressNotify === true)
        watcher.next = Math.max(watcher.next, revision + 1) as Revision;
      return [{ kind: "progress", revision, watchers: [watcherNumber] }];
    }
    watcher.next = (saturatingNumber(events.at(-1)?.kv?.modRevision ?? 0) + 1) as Revision;
    const matchingEvents = this.#isUnfiltered
      ? events.filter((event) => isSelectedBy(watcher.spec, event))
      : events;
    if (matchingEvents.length === 0)
      return [{ kind: "progress", revision: (watcher.next - 1) as Revision, watchers: [watcherNumber] }];
    const encodedEvents = matchingEvents.map((event) => mvccpb.Event.encode(event).finish());
    return [
      { kind: "events", watchers: [watcherNumber], revision, next: watcher.next, events: encodedEvents },
    ];
  }

  /**
   * Cancels a watcher whose start revision was compacted. etcd keeps such a watcher in its stream until the
   * client cancels it. The watcher never catches up, and etcd answers a progress request only when all
   * watchers of the stream have caught up.
   */
  #cancelCompactedWatcher(watcherNumber: WatcherNumber): void {
    this.#watchers.delete(watcherNumber);
    this.#watchersBeingCanceled.add(watcherNumber);
    const cancelRequest = { watchId: wireId(BigInt(watcherNumber)) };
    this.#stream?.send(etcdserverpb.WatchRequest.encode({ cancelRequest }).finish());
  }
}

function toWatcherNumber({ watchId }: WatchResponse): WatcherNumber {
  return Number(signedId(watchId ?? 0)) as WatcherNumber;
}

function encodeCreateRequest(watcherNumber: WatcherNumber, { spec, next }: Watcher): Uint8Array {
  const { NOPUT, NODELETE } = etcdserverpb.WatchCreateRequest.FilterType;
  const { key, rangeEnd } = spec.range;
  const createRequest = {
    key,
    ...(rangeEnd !== undefined && { rangeEnd }),
    startRevision: next,
    filters: [...(spec.noPut ? [NOPUT] : []), ...(spec.noDelete ? [NODELETE] : [])],
    prevKv: spec.prevKv,
    progressNotify: spec.progressNotify ?? false,
    watchId: wireId(BigInt(watcherNumber)),
  };
  return etcdserverpb.WatchRequest.encode({ createRequest }).finish();
}
