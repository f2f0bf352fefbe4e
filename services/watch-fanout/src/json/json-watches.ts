import { utf8 } from "@quorate/base";
import type {
  SourceId,
  StreamId,
  StreamFlow,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatchHub,
} from "@quorate/watch";
import { GrpcCode } from "@quorate/grpc";
import type { RevisionTraces, WatchOrigin } from "@quorate/protocol";
import type { Application, Refusal } from "../watch-permissions";
import type { JsonOpenMessage } from "./json-requests";
import { JsonWatch, refusalMessage, WATCH_LIMITS } from "./json-watch";
import type { JsonEncoding } from "./json-request";

/** Messages about JSON watches that the fan-out's actor sends to itself. */
export type JsonWatchesMessage =
  /**
   * The stream's deliveries (batches of events) up to the number `sequence` have been published. That frees
   * their space in the stream's flow-control window.
   */
  | { readonly kind: "json-sent"; readonly stream: StreamId; readonly sequence: number }
  /** The result of a heartbeat: whether anybody still subscribes to the watch's inbox. */
  | { readonly kind: "json-heartbeat"; readonly stream: StreamId; readonly hasSubscriber: boolean };

export interface JsonHeartbeat {
  readonly stream: StreamId;
  readonly inbox: string;
  readonly payload: Uint8Array;
  readonly encoding: JsonEncoding;
}

export interface JsonWatchesDependencies {
  /**
   * Publishes a payload as one NATS message, without splitting it. Returns false if the payload is larger
   * than the broker allows.
   */
  readonly publishJson: (inbox: string, payload: Uint8Array, encoding: JsonEncoding) => boolean;
  /** Sends a heartbeat, and reports with "json-heartbeat" whether anybody subscribes to the inbox. */
  readonly sendHeartbeat: (heartbeat: JsonHeartbeat) => void;
  /** Posts a message to the mailbox of the fan-out's actor. */
  readonly tell: (message: JsonWatchesMessage) => void;
}

interface ActiveWatch {
  readonly application: Application;
  readonly watch: JsonWatch;
  readonly inbox: string;
  readonly encoding: JsonEncoding;
  lastHeartbeatAt: number;
  /** The number of consecutive heartbeats for which the inbox had no subscriber. */
  missedHeartbeats: number;
}

const FLOW_CONTROL_WINDOW_BYTES = 512 * 1024;
/**
 * The interval between the heartbeats of a JSON watch. A subscriber that misses a few heartbeats sends a new
 * watch request.
 */
const HEARTBEAT_INTERVAL_MS = 2000;
/**
 * A JSON watch ends after this many consecutive heartbeats without a subscriber. The delay gives a subscriber
 * time to reconnect to another broker.
 */
const MISSED_HEARTBEATS_MAX = 3;
/** The watcher's number within its stream. A JSON watch has only one watcher. */
const ONLY_WATCHER_NUMBER = 1 as WatcherNumber;
/**
 * How many stream ids are reserved for JSON watches. That is more than a fan-out opens during its lifetime.
 */
const RESERVED_STREAM_ID_COUNT = 2n ** 32n;

/**
 * Manages the JSON watches of plain NATS clients, which send one request and then only read. The `WatchHub`
 * matches events to watchers. There, each JSON watch is a stream with one watcher.
 *
 * The subscriber sends no acknowledgements. It detects a lost message by a gap in the sequence numbers, and a
 * stopped fan-out by missing heartbeats. The fan-out learns from the broker when nobody subscribes to the
 * inbox any more.
 */
export class JsonWatches {
  readonly #watches = new Map<StreamId, ActiveWatch>();

  #openedWatchCount = 0n;

  constructor(
    /**
     * The fan-out's id: 64 random bits, new at each start. The stream ids of JSON watches count up from this
     * id.
     */
    private readonly source: SourceId,
    private readonly dependencies: JsonWatchesDependencies,
  ) {}

  get size(): number {
    return this.#watches.size;
  }

  has(stream: StreamId): boolean {
    return this.#watches.has(stream);
  }

  /**
   * Returns true if this stream id lies in the range reserved for JSON watches. Other subscribers may not use
   * these ids, because the ids are easy to guess.
   */
  isReservedStreamId(stream: StreamId): boolean {
    return BigInt.asUintN(64, stream - this.source) <= RESERVED_STREAM_ID_COUNT;
  }

  /** Yields the stream id of each JSON watch, with the application that requested the watch. */
  *applications(): Iterable<readonly [StreamId, Application]> {
    for (const [stream, { application }] of this.#watches) yield [stream, application];
  }

  /**
   * Opens a stream for a JSON watch at the `WatchHub`, which matches events to watchers. Returns the stream's
   * id, and the command that creates its watcher.
   */
  open(
    hub: WatchHub,
    { request, inbox, application }: Omit<JsonOpenMessage, "kind">,
    now: number,
    flow?: StreamFlow,
  ): { readonly stream: StreamId; readonly create: WatchCommand } {
    this.#openedWatchCount += 1n;
    const stream = BigInt.asUintN(64, this.source + this.#openedWatchCount) as StreamId;
    const watch = new JsonWatch(request, WATCH_LIMITS);
    this.#watches.set(stream, {
      application,
      watch,
      inbox,
      encoding: request.encoding,
      lastHeartbeatAt: now,
      missedHeartbeats: 0,
    });
    hub.open(stream, FLOW_CONTROL_WINDOW_BYTES, true, flow);
    const { spec, from } = request;
    const lastSeenRevision = 0 as WatchDelivery["revision"];
    return {
      stream,
      create: {
        kind: "create",
        watcher: ONLY_WATCHER_NUMBER,
        spec,
        next: from.revision,
        seen: lastSeenRevision,
      },
    };
  }

  /** Refuses a watch. With the code UNAVAILABLE, the client should retry, maybe at another fan-out. */
  refuse({ inbox, request }: Pick<JsonOpenMessage, "inbox" | "request">, refusal: Refusal): void {
    this.#send({ inbox, encoding: request.encoding }, refusalMessage(request, refusal));
  }

  /** Ends a watch whose subscriber has lost the permission to read the watched keys. */
  cancel(hub: WatchHub, stream: StreamId, { code, text }: Refusal): void {
    const activeWatch = this.#watches.get(stream);
    if (activeWatch === undefined) return;
    this.#send(
      activeWatch,
      code === GrpcCode.UNAVAILABLE
        ? activeWatch.watch.endedMessage(text)
        : activeWatch.watch.canceledMessage(text),
    );
    this.close(hub, stream);
  }

  deliver(hub: WatchHub, delivery: WatchDelivery, origin: WatchOrigin, traces?: RevisionTraces): void {
    const { stream, items, sequence } = delivery;
    const activeWatch = this.#watches.get(stream);
    if (activeWatch === undefined || items.length === 0) return;
    const { watch } = activeWatch;
    for (const item of items) {
      for (const message of watch.messages(item, origin, traces)) {
        if (this.#send(activeWatch, message)) continue;
        this.#send(activeWatch, watch.canceledMessage(tooLargeReason(message)));
        return this.close(hub, stream);
      }
      if (item.kind === "compacted") return this.close(hub, stream);
    }
    if (!watch.hasReachedByteLimit) return this.dependencies.tell({ kind: "json-sent", stream, sequence });
    this.#send(
      activeWatch,
      watch.endedMessage("this watch has sent its share: ask for the rest, from next_revision on"),
    );
    this.close(hub, stream);
  }

  tick(hub: WatchHub, now: number, origin: WatchOrigin): void {
    for (const [stream, activeWatch] of this.#watches) {
      if (now - activeWatch.lastHeartbeatAt < HEARTBEAT_INTERVAL_MS || !activeWatch.watch.isCreated) continue;
      activeWatch.lastHeartbeatAt = now;
      const positionDelivery = hub.position(stream);
      if (positionDelivery === undefined) continue;
      this.deliver(hub, positionDelivery, origin);
      if (!this.#watches.has(stream)) continue;
      const message = activeWatch.watch.heartbeat(
        positionDelivery.revision,
        positionDelivery.behind.length > 0,
        origin,
      );
      const { inbox, encoding } = activeWatch;
      this.dependencies.sendHeartbeat({ stream, inbox, payload: utf8(message), encoding });
    }
  }

  receive(hub: WatchHub, message: JsonWatchesMessage): void {
    const { stream } = message;
    const activeWatch = this.#watches.get(stream);
    if (activeWatch === undefined) return;
    if (message.kind === "json-sent") return hub.acknowledge(stream, message.sequence);
    activeWatch.missedHeartbeats = message.hasSubscriber ? 0 : activeWatch.missedHeartbeats + 1;
    if (activeWatch.missedHeartbeats >= MISSED_HEARTBEATS_MAX) this.close(hub, stream);
  }

  close(hub: WatchHub | undefined, stream: StreamId): void {
    if (this.#watches.delete(stream)) hub?.close(stream);
  }

  /**
   * Ends the given JSON watches, or by default all of them. Their subscribers then send new watch requests.
   */
  end(hub: WatchHub | undefined, reason: string, streams = [...this.#watches.keys()]): void {
    for (const stream of streams) {
      const activeWatch = this.#watches.get(stream);
      if (activeWatch !== undefined) this.#send(activeWatch, activeWatch.watch.endedMessage(reason));
      this.close(hub, stream);
    }
  }

  #send({ inbox, encoding }: Pick<ActiveWatch, "inbox" | "encoding">, message: string): boolean {
    return this.dependencies.publishJson(inbox, utf8(message), encoding);
  }
}

function tooLargeReason(message: string): string {
  return (
    `An event needs a message of ${message.length} bytes, which is more than max_payload of the broker allows. ` +
    "Raise max_payload, or watch without prev_kv"
  );
}
