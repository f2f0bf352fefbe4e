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

/** Messages about JSON watches that the fan-out sends itself. */
export type JsonWatchesMessage =
  /** The deliveries up to `sequence` have been sent, so the stream's window is free for more. */
  | { readonly kind: "json-sent"; readonly stream: StreamId; readonly sequence: number }
  /** Whether anybody subscribes to the inbox of the watch. */
  | { readonly kind: "json-heartbeat"; readonly stream: StreamId; readonly hasSubscriber: boolean };

export interface JsonHeartbeat {
  readonly stream: StreamId;
  readonly inbox: string;
  readonly payload: Uint8Array;
  readonly encoding: JsonEncoding;
}

export interface JsonWatchesDependencies {
  /** Publishes a message without splitting it. Returns false if it is larger than the broker allows. */
  readonly publishJson: (inbox: string, payload: Uint8Array, encoding: JsonEncoding) => boolean;
  /** Sends a heartbeat, and reports with "json-heartbeat" whether anybody subscribes to the inbox. */
  readonly sendHeartbeat: (heartbeat: JsonHeartbeat) => void;
  /** Passes a message to the fan-out in a later turn. */
  readonly tell: (message: JsonWatchesMessage) => void;
}

interface ActiveWatch {
  readonly application: Application;
  readonly watch: JsonWatch;
  readonly inbox: string;
  readonly encoding: JsonEncoding;
  lastHeartbeatAt: number;
  /** Heartbeats in a row that nobody subscribed to. */
  missedHeartbeats: number;
}

const WINDOW_BYTES = 512 * 1024;
/** The interval of heartbeats. Subscribers send a new request after a few missing ones. */
const HEARTBEAT_MS = 2000;
/**
 * A watch ends after this many heartbeats in a row without a subscriber. That leaves a subscriber the time to
 * connect to another broker.
 */
const MISSED_HEARTBEATS_MAX = 3;
const WATCHER = 1 as WatcherNumber;
/** How many stream ids are reserved for these watches: more than a fan-out opens during its life. */
const RESERVED_IDS = 2n ** 32n;

/**
 * Watches of plain NATS clients, which send one request and then only read. Each is a stream of the hub with
 * one watcher.
 *
 * The subscriber acknowledges nothing. It notices a lost message by the numbers, and the end of the fan-out
 * by missing heartbeats. The broker reports when nobody subscribes to the inbox any more.
 */
export class JsonWatches {
  readonly #watches = new Map<StreamId, ActiveWatch>();

  #opened = 0n;

  constructor(
    /** The fan-out's id: 64 random bits, new at each start. The ids of streams count up from it. */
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
   * Whether a stream of {@link open} has this id, or may get it. Others may not use it, because they could
   * guess it.
   */
  reserves(stream: StreamId): boolean {
    return BigInt.asUintN(64, stream - this.source) <= RESERVED_IDS;
  }

  /** The sender of each watch. */
  *applications(): Iterable<readonly [StreamId, Application]> {
    for (const [stream, { application }] of this.#watches) yield [stream, application];
  }

  /** Opens a stream for a watch. Returns the stream, and the command that creates its watcher. */
  open(
    hub: WatchHub,
    { request, inbox, application }: Omit<JsonOpenMessage, "kind">,
    now: number,
    flow?: StreamFlow,
  ): { readonly stream: StreamId; readonly create: WatchCommand } {
    this.#opened += 1n;
    const stream = BigInt.asUintN(64, this.source + this.#opened) as StreamId;
    const watch = new JsonWatch(request, WATCH_LIMITS);
    this.#watches.set(stream, {
      application,
      watch,
      inbox,
      encoding: request.encoding,
      lastHeartbeatAt: now,
      missedHeartbeats: 0,
    });
    hub.open(stream, WINDOW_BYTES, true, flow);
    const { spec, from } = request;
    const seen = 0 as WatchDelivery["revision"];
    return { stream, create: { kind: "create", watcher: WATCHER, spec, next: from.revision, seen } };
  }

  /** Refuses a watch. With the code UNAVAILABLE, the client should retry, maybe at another fan-out. */
  refuse({ inbox, request }: Pick<JsonOpenMessage, "inbox" | "request">, refusal: Refusal): void {
    this.#send({ inbox, encoding: request.encoding }, refusalMessage(request, refusal));
  }

  /** Ends a watch whose sender may no longer read the keys. */
  cancel(hub: WatchHub, stream: StreamId, { code, text }: Refusal): void {
    const active = this.#watches.get(stream);
    if (active === undefined) return;
    this.#send(
      active,
      code === GrpcCode.UNAVAILABLE ? active.watch.endedMessage(text) : active.watch.canceledMessage(text),
    );
    this.close(hub, stream);
  }

  deliver(hub: WatchHub, delivery: WatchDelivery, origin: WatchOrigin, traces?: RevisionTraces): void {
    const { stream, items, sequence } = delivery;
    const active = this.#watches.get(stream);
    if (active === undefined || items.length === 0) return;
    const { watch } = active;
    for (const item of items) {
      for (const message of watch.messages(item, origin, traces)) {
        if (this.#send(active, message)) continue;
        this.#send(active, watch.canceledMessage(tooLargeReason(message)));
        return this.close(hub, stream);
      }
      if (item.kind === "compacted") return this.close(hub, stream);
    }
    if (!watch.isFull) return this.dependencies.tell({ kind: "json-sent", stream, sequence });
    this.#send(
      active,
      watch.endedMessage("this watch has sent its share: ask for the rest, from next_revision on"),
    );
    this.close(hub, stream);
  }

  tick(hub: WatchHub, now: number, origin: WatchOrigin): void {
    for (const [stream, active] of this.#watches) {
      if (now - active.lastHeartbeatAt < HEARTBEAT_MS || !active.watch.isCreated) continue;
      active.lastHeartbeatAt = now;
      const position = hub.position(stream);
      if (position === undefined) continue;
      this.deliver(hub, position, origin);
      if (!this.#watches.has(stream)) continue;
      const message = active.watch.heartbeat(position.revision, position.behind.length > 0, origin);
      const { inbox, encoding } = active;
      this.dependencies.sendHeartbeat({ stream, inbox, payload: utf8(message), encoding });
    }
  }

  receive(hub: WatchHub, message: JsonWatchesMessage): void {
    const { stream } = message;
    const active = this.#watches.get(stream);
    if (active === undefined) return;
    if (message.kind === "json-sent") return hub.acknowledge(stream, message.sequence);
    active.missedHeartbeats = message.hasSubscriber ? 0 : active.missedHeartbeats + 1;
    if (active.missedHeartbeats >= MISSED_HEARTBEATS_MAX) this.close(hub, stream);
  }

  close(hub: WatchHub | undefined, stream: StreamId): void {
    if (this.#watches.delete(stream)) hub?.close(stream);
  }

  /** Ends some watches, or all. Their subscribers then send new requests. */
  end(hub: WatchHub | undefined, reason: string, streams = [...this.#watches.keys()]): void {
    for (const stream of streams) {
      const active = this.#watches.get(stream);
      if (active !== undefined) this.#send(active, active.watch.endedMessage(reason));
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
