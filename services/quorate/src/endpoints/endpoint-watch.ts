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
import { hasReliableProgress, isSelectedBy, UNFILTERED, UNFILTERED_ADVICE } from "./progress-fallback";

type WatcherNumber = ReturnType<WatchStream["create"]>;
type WatcherSpec = Parameters<WatchStream["create"]>[0] & { readonly progressNotify?: boolean };
export type Revision = Parameters<WatchStream["create"]>[1];
type WatchItem = Parameters<WatchListener["receive"]>[0][number];
export type WatchResponse = ReturnType<typeof etcdserverpb.WatchResponse.decode>;

export interface EndpointWatchListener extends Omit<WatchListener, "receive" | "restored"> {
  /** If true, the watch moves away from a member that has no leader, provided there is another address. */
  readonly needsLeader?: boolean;
  readonly receive?: WatchListener["receive"];
  /** An alternative to `receive`, for a listener that needs the server's raw responses. */
  readonly onResponse?: (response: WatchResponse, delivery: number) => void;
}

interface Watcher {
  readonly spec: WatcherSpec;
  /** The first revision that the watcher hasn't received yet. 0: only new events. */
  next: Revision;
}

/** The stream is paused, which makes the server wait, while this many bytes are not consumed. */
const UNCONSUMED_BYTES_MAX = 1024 * 1024;

/** What etcd puts before the text of an error in `cancel_reason`. */
const GO_STATUS_PREFIX = /^rpc error: code = \w+ desc = /;

/**
 * A gRPC watch stream to a client address. When it breaks, it is reopened, and resumes after the last event.
 */
export class EndpointWatch implements WatchStream {
  readonly #watchers = new Map<WatcherNumber, Watcher>();
  /** The compacted watchers whose cancellation the server has yet to confirm. */
  readonly #canceling = new Set<WatcherNumber>();
  #stream: GrpcStream | undefined;
  #lastWatcherNumber = 0;
  #lastDelivery = 0;
  #unconsumed: { readonly delivery: number; readonly bytes: number }[] = [];
  readonly #backOff = new BackOff({ firstMs: 50, maxMs: 1000 });
  #timer: Timer | undefined;
  #isClosed = false;
  #session: LoginSession | undefined;
  /**
   * True from a renewed login until the stream has delivered a response. It prevents an endless loop of
   * logins.
   */
  #hasRenewedLogin = false;
  /**
   * True if the watchers receive all events of the store and filter them here, because the server doesn't
   * report progress reliably.
   */
  #isUnfiltered = false;

  constructor(
    private readonly listener: EndpointWatchListener,
    private readonly pool: EndpointPool,
    /** The user's login. `undefined` if there is no user. */
    private readonly login: RequestLogin | undefined,
  ) {
    void this.#open();
  }

  get hasUnsentCommands(): boolean {
    return this.#stream === undefined;
  }

  create(spec: WatcherSpec, next: Revision): WatcherNumber {
    this.#lastWatcherNumber += 1;
    const number = this.#lastWatcherNumber as WatcherNumber;
    const watcher = { spec, next };
    this.#watchers.set(number, watcher);
    this.#stream?.send(this.#createRequest(number, watcher));
    return number;
  }

  progress(): void {
    if (this.#isUnfiltered) return;
    this.#stream?.send(etcdserverpb.WatchRequest.encode({ progressRequest: {} }).finish());
  }

  consumed(delivery: number): void {
    this.#unconsumed = this.#unconsumed.filter((entry) => entry.delivery > delivery);
    if (!this.#isFull) this.#stream?.resume();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#stream?.cancel();
  }

  get #isFull(): boolean {
    return this.#unconsumed.reduce((sum, { bytes }) => sum + bytes, 0) >= UNCONSUMED_BYTES_MAX;
  }

  /**
   * Opens the stream, and creates all watchers on it.
   *
   * @param outdated The session that was rejected, if a new login must come first.
   */
  async #open(outdated?: LoginSession): Promise<void> {
    let connection: GrpcConnection;
    try {
      if (this.login !== undefined && (outdated !== undefined || !this.login.isReady))
        await this.login.renew(outdated ?? this.login.session);
      connection = await this.pool.connection();
      // The version is checked for each stream, because members have different versions during an upgrade.
      if (this.listener.needsReliableProgress === true && !this.#isClosed)
        this.#isUnfiltered = !(await hasReliableProgress(connection, this.login?.session?.token));
    } catch (error) {
      return error instanceof AccessError ? this.#end(error) : this.#openLater();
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
    for (const [number, watcher] of this.#watchers) stream.send(this.#createRequest(number, watcher));
  }

  #createRequest(number: WatcherNumber, { spec, next }: Watcher): Uint8Array {
    return createRequest(number, { spec: this.#isUnfiltered ? { ...spec, ...UNFILTERED } : spec, next });
  }

  #openLater(): void {
    if (this.#isClosed) return;
    this.#timer = startTimer(this.#backOff.next(), () => void this.#open());
  }

  #onStreamEnd(connection: GrpcConnection, status: GrpcStatus): void {
    this.#stream = undefined;
    if (this.#isClosed) return;
    if (status.code !== 0 && status.code !== GrpcCode.UNAVAILABLE) return this.#fail(status);
    // Only these two failures are reported. The others come from a shutdown or an election, which pass soon.
    if (status.name === "no-fanout" || status.name === "audit-log-behind") this.listener.interrupted?.();
    this.pool.failOver(connection);
    this.#openLater();
  }

  #fail(refusal: Omit<GrpcStatus, "code">): void {
    const message = `the watch was refused: ${refusal.message}`;
    const overQuota = toQuotaError(refusal, message);
    if (overQuota !== undefined) return this.#end(overQuota);
    const failure = identifyFailure(refusal.name, refusal.message.replace(GO_STATUS_PREFIX, ""));
    const access = accessReasonOf(failure);
    if (access === undefined) return this.#end(new QuorateError("UNKNOWN", message, "definite", { failure }));
    if (access === "permission-denied" && this.#isUnfiltered)
      return this.#end(
        new AccessError(access, "PERMISSION_DENIED", `${message}. ${UNFILTERED_ADVICE}`, { failure }),
      );
    if (this.#session === undefined || this.#hasRenewedLogin || access === "permission-denied")
      return this.#end(new AccessError(access, "PERMISSION_DENIED", message, { failure }));
    this.#hasRenewedLogin = true;
    const refused = this.#stream;
    this.#stream = undefined;
    refused?.cancel();
    void this.#open(this.#session);
  }

  #end(error: Error): void {
    if (this.#isClosed) return;
    this.close();
    this.listener.failed(error);
  }

  #receive(message: Uint8Array): void {
    if (this.#isClosed) return;
    const response = decodeMessage("WatchResponse", etcdserverpb.WatchResponse, message);
    const { canceled, compactRevision, cancelReason, failure: name, failureDetails: details } = response;
    if (canceled === true && this.#canceling.delete(watcherOf(response))) return;
    if (canceled === true && !(saturatingNumber(compactRevision ?? 0) > 0)) {
      return this.#fail({
        message: cancelReason || "the server gives no reason",
        ...(name && { name, details }),
      });
    }
    this.#backOff.reset();
    this.#hasRenewedLogin = false;
    this.#lastDelivery += 1;
    this.#unconsumed.push({ delivery: this.#lastDelivery, bytes: message.length });
    if (this.#isFull) this.#stream?.pause();
    const items = this.#toItems(response);
    this.listener.receive?.(items, this.#lastDelivery);
    this.listener.onResponse?.(response, this.#lastDelivery);
  }

  #toItems(response: WatchResponse): WatchItem[] {
    const number = watcherOf(response);
    const revision = saturatingNumber(response.header?.revision ?? 0) as Revision;
    const watcher = this.#watchers.get(number);
    if (watcher === undefined) {
      // The id -1 stands for all watchers.
      return number === -1 ? [{ kind: "progress", revision, watchers: [...this.#watchers.keys()] }] : [];
    }
    if (response.canceled === true) {
      this.#cancel(number);
      const compactRevision = saturatingNumber(response.compactRevision ?? 0) as Revision;
      return [{ kind: "compacted", watcher: number, compactRevision }];
    }
    if (response.created === true) {
      if (watcher.next === 0) watcher.next = (revision + 1) as Revision;
      return [{ kind: "created", watcher: number, next: watcher.next, revision }];
    }
    const events = response.events ?? [];
    if (events.length === 0) {
      // Advance the resume revision, so that a watcher of idle keys can resume after a compaction.
      if (watcher.spec.progressNotify === true)
        watcher.next = Math.max(watcher.next, revision + 1) as Revision;
      return [{ kind: "progress", revision, watchers: [number] }];
    }
    watcher.next = (saturatingNumber(events.at(-1)?.kv?.modRevision ?? 0) + 1) as Revision;
    const selected = this.#isUnfiltered
      ? events.filter((event) => isSelectedBy(watcher.spec, event))
      : events;
    if (selected.length === 0)
      return [{ kind: "progress", revision: (watcher.next - 1) as Revision, watchers: [number] }];
    const encoded = selected.map((event) => mvccpb.Event.encode(event).finish());
    return [{ kind: "events", watchers: [number], revision, next: watcher.next, events: encoded }];
  }

  /**
   * Cancels a compacted watcher. etcd keeps such a watcher in its stream until the client cancels it. That
   * watcher never catches up, and etcd answers a progress request only if all watchers of the stream have
   * caught up.
   */
  #cancel(number: WatcherNumber): void {
    this.#watchers.delete(number);
    this.#canceling.add(number);
    const cancelRequest = { watchId: wireId(BigInt(number)) };
    this.#stream?.send(etcdserverpb.WatchRequest.encode({ cancelRequest }).finish());
  }
}

function watcherOf({ watchId }: WatchResponse): WatcherNumber {
  return Number(signedId(watchId ?? 0)) as WatcherNumber;
}

function createRequest(number: WatcherNumber, { spec, next }: Watcher): Uint8Array {
  const { NOPUT, NODELETE } = etcdserverpb.WatchCreateRequest.FilterType;
  const { key, rangeEnd } = spec.range;
  const createRequest = {
    key,
    ...(rangeEnd !== undefined && { rangeEnd }),
    startRevision: next,
    filters: [...(spec.noPut ? [NOPUT] : []), ...(spec.noDelete ? [NODELETE] : [])],
    prevKv: spec.prevKv,
    progressNotify: spec.progressNotify ?? false,
    watchId: wireId(BigInt(number)),
  };
  return etcdserverpb.WatchRequest.encode({ createRequest }).finish();
}
