import { binaryString, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import {
  decodeWatchControl,
  decodeWatchOpen,
  encodeWatchDelivery,
  encodeWatchOpened,
  mvccpb,
  type WatchOrigin,
} from "@quorate/protocol";
import type { InboundMessage, Transport } from "@quorate/transport";
import {
  WatchHub,
  type HistoryChunk,
  type HistoryQuery,
  type SourceId,
  type StreamId,
  type WatchEvent as HubEvent,
} from "@quorate/watch";
import type { Subjects } from "@quorate/wire";

/** A minimal fan-out for tests: a hub that the test feeds. */
export class ScriptedFanout {
  readonly hub: WatchHub;
  /** Whether requests to open a stream get a response. */
  responsesOpen = true;
  /** Whether deliveries wait for the next put. */
  deliversLate = false;
  /** Returns etcd's error text if a request with this token must be rejected. */
  authErrorFor: (token: string | undefined) => string | undefined = () => undefined;
  /** The version of the users and roles in deliveries. */
  authVersion = 0;
  /** Which store the deliveries name. */
  lineage: Pick<WatchOrigin, "clusterId" | "lineageMark"> = { clusterId: 1n };
  /** Whether deliveries report that the fan-out reaches no leader. */
  isCutOff = false;
  /** The number of control messages from subscribers. */
  controls = 0;
  /** The first revisions that the watchers of each opened stream requested. 0 means only new events. */
  readonly requestedRevisions: number[][] = [];
  readonly #deliver = new Map<StreamId, string>();
  readonly #source: SourceId;

  constructor(
    { source, revision }: { readonly source: number; readonly revision: number },
    private readonly dependencies: {
      readonly transport: Transport;
      readonly subjects: Subjects;
      /** Returns history for watchers that start before the hub's window. Without it, they get nothing. */
      readonly history?: (query: HistoryQuery) => HistoryChunk;
    },
  ) {
    const { transport, subjects } = dependencies;
    this.#source = BigInt(source) as SourceId;
    this.hub = new WatchHub(
      { windowBytesMax: 1e6, deliveriesMax: 100, itemBytesMax: 1e5 },
      { revision: revision as Revision, compactRevision: -1 as Revision },
    );
    const opening = [subjects.watchOpen, subjects.watchOpenAt(this.#source), subjects.api("watch", "create")];
    for (const subject of opening) {
      transport.subscribe(subject, (message) => this.#open(message));
    }
    for (const subject of [subjects.watchControl(this.#source), subjects.watchStream(this.#source)]) {
      transport.subscribe(subject, (message) => this.#control(message));
    }
  }

  /**
   * @param value Default: `v` and the revision.
   * @param times How often the revision has this event.
   */
  put(key: string, revision: number, value = `v${revision}`, times = 1): void {
    const prevRevision = (revision - 1) as Revision;
    const events = new Array<HubEvent>(times).fill(eventOf(key, revision, value));
    this.hub.feed({ prevRevision, revision: revision as Revision, compactRevision: -1 as Revision, events });
    this.flush();
  }

  flush(): void {
    const { history } = this.dependencies;
    let query = this.hub.nextHistoryQuery();
    for (; query !== undefined && history !== undefined; query = this.hub.nextHistoryQuery()) {
      this.hub.history(history(query));
    }
    for (const delivery of this.hub.takeDeliveries()) {
      const deliver = this.#deliver.get(delivery.stream)!;
      this.dependencies.transport.publish(
        deliver,
        encodeWatchDelivery({ kind: "delivery", source: this.#source, origin: this.#origin, delivery }),
      );
    }
  }

  get #origin(): WatchOrigin {
    return {
      ...this.lineage,
      memberId: 2n,
      term: 3,
      authVersion: this.authVersion,
      ...(this.isCutOff && { isCutOff: true }),
    };
  }

  #isRefused({ reply, headers }: InboundMessage): boolean {
    const text = this.authErrorFor(headers?.["Authorization"]);
    if (text === undefined || reply === undefined) return false;
    const error = { "Nats-Service-Error-Code": "16", "Nats-Service-Error": text };
    return this.dependencies.transport.publish(reply, new Uint8Array(0), { headers: error });
  }

  #open(message: InboundMessage): void {
    if (this.#isRefused(message)) return;
    const { payload, reply } = message;
    const { stream, deliver, windowBytes, commands, parts } = decodeWatchOpen(Uint8Array.from(payload));
    this.requestedRevisions.push(
      commands.flatMap((command) => (command.kind === "create" ? [command.next] : [])),
    );
    this.hub.open(stream, windowBytes, parts);
    this.#deliver.set(stream, deliver);
    this.hub.command(stream, 1, commands);
    if (this.responsesOpen) this.dependencies.transport.publish(reply!, encodeWatchOpened(this.#source));
    if (!this.deliversLate) this.flush();
  }

  #control(message: InboundMessage): void {
    this.controls += 1;
    if (this.#isRefused(message)) return;
    const { payload, reply } = message;
    const { stream, ack, firstCommand, commands, close } = decodeWatchControl(Uint8Array.from(payload));
    if (close) this.hub.close(stream);
    this.hub.acknowledge(stream, ack);
    this.hub.command(stream, firstCommand, commands);
    if (this.deliversLate) return;
    this.flush();
    if (reply === undefined) return;
    const source = this.#source;
    const delivery = this.hub.position(stream);
    this.dependencies.transport.publish(
      reply,
      encodeWatchDelivery(
        delivery === undefined
          ? { kind: "unknown", source, stream }
          : { kind: "delivery", source, origin: this.#origin, delivery },
      ),
    );
  }
}

function eventOf(key: string, revision: number, value: string): HubEvent {
  const kv = {
    key: utf8(key),
    value: utf8(value),
    createRevision: 2,
    modRevision: revision,
    version: 1,
  };
  const head = mvccpb.Event.encode({ kv }).finish();
  const bytes = mvccpb.Event.encode({ kv, prevKv: { ...kv, value: utf8("before") } }).finish();
  return {
    kind: "put",
    main: revision as Revision,
    key: binaryString(kv.key),
    bytes,
    headBytes: head.length,
  };
}
