import { binaryString, copyBytes, EMPTY_BYTES, invariant, utf8 } from "@quorate/base";
import type { Revision } from "@quorate/mvcc";
import {
  decodeBatchRequest,
  decodeMessage,
  encodeBatchResponse,
  etcdserverpb,
  mvccpb,
  saturatingNumber,
  type BatchCallResult,
} from "@quorate/protocol";
import type { InboundMessage } from "@quorate/transport";
import type { MemoryNetwork } from "../../transport/testing/memory-network";
import type { HistoryChunk, HistoryQuery, WatchEvent as HubEvent } from "@quorate/watch";
import type { Subjects } from "@quorate/wire";
import { ScriptedFanout } from "./scripted-fanout";

const OUT_OF_RANGE = 11;

/** One version of a key. */
export interface StoredVersion {
  readonly value: string;
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
}

interface LoggedEvent {
  readonly revision: number;
  readonly key: string;
  /** `undefined` if the key was deleted. */
  readonly after: StoredVersion | undefined;
}

/**
 * A store for tests. The test writes, and a client reads and watches it through any number of fan-outs, each
 * with a connection `fanout<n>`. It keeps the whole history, and a compaction only makes it refuse old
 * revisions.
 */
export class ScriptedStore {
  revision = 1;
  compactRevision = -1;
  /** The revisions and limits of all range requests. */
  readonly ranges: { readonly revision: number; readonly limit: number }[] = [];
  /** The number of range requests for a compacted revision. */
  compactedRequests = 0;
  /** Range requests with more keys get no response, as if it were too large for a message. */
  responseKeysMax = Infinity;
  /** A revision with more events comes in parts. */
  partEventsMax = Infinity;
  beforeHistory: (() => void) | undefined;
  /** Called between the read of a range and the response. */
  afterRange: (() => void) | undefined;
  #lastRangeKeys = 0;
  readonly #log: LoggedEvent[] = [];
  readonly #fanouts = new Set<ScriptedFanout>();

  constructor(
    private readonly dependencies: { readonly network: MemoryNetwork; readonly subjects: Subjects },
  ) {
    const { network, subjects } = dependencies;
    const transport = network.connect("gateway");
    transport.subscribe(subjects.api("kv", "batch"), ({ payload, reply }: InboundMessage) => {
      const responses = decodeBatchRequest(copyBytes(payload)).map(({ kind, bytes }) =>
        kind === "range" ? this.#range(bytes) : this.#emptyTransaction(),
      );
      if (this.#lastRangeKeys > this.responseKeysMax) return;
      transport.publish(reply!, encodeBatchResponse(responses));
    });
  }

  /** Starts a fan-out at the current revision. It reads earlier events from history. */
  fanout(source: number): ScriptedFanout {
    const { network, subjects } = this.dependencies;
    const fanout = new ScriptedFanout(
      { source, revision: this.revision },
      {
        transport: network.connect(`fanout${source}`),
        subjects,
        history: (query) => this.#history(query),
      },
    );
    fanout.hub.compacted(this.compactRevision as Revision);
    this.#fanouts.add(fanout);
    return fanout;
  }

  /** Undoes all changes after a revision, as a restore does. The fan-outs get no more events. */
  restore(revision: number): void {
    this.revision = revision;
    this.#log.length = this.#log.filter((event) => event.revision <= revision).length;
    this.#fanouts.clear();
  }

  /** Sends no more events to a fan-out. */
  forget(fanout: ScriptedFanout): void {
    this.#fanouts.delete(fanout);
  }

  put(key: string, value: string): number {
    return this.commit({ [key]: value });
  }

  delete(key: string): number {
    return this.commit({ [key]: undefined });
  }

  /**
   * Commits a transaction.
   *
   * @param changes New values. `undefined` deletes a key.
   * @returns The revision.
   */
  commit(changes: Readonly<Record<string, string | undefined>>): number {
    const before = this.at(this.revision);
    const revision = this.revision + 1;
    const events = Object.entries(changes).flatMap(([key, value]): LoggedEvent[] => {
      const old = before.get(key);
      if (value === undefined) return old === undefined ? [] : [{ revision, key, after: undefined }];
      const version = (old?.version ?? 0) + 1;
      const createRevision = old?.createRevision ?? revision;
      return [{ revision, key, after: { value, version, createRevision, modRevision: revision } }];
    });
    if (events.length === 0) return this.revision;
    const prevRevision = this.revision as Revision;
    this.revision = revision;
    this.#log.push(...events);
    for (const fanout of this.#fanouts) {
      fanout.hub.feed({
        prevRevision,
        revision: revision as Revision,
        compactRevision: this.compactRevision as Revision,
        events: events.map(hubEvent),
      });
      fanout.flush();
    }
    return revision;
  }

  compact(revision = this.revision): void {
    this.compactRevision = revision;
    for (const fanout of this.#fanouts) {
      fanout.hub.compacted(revision as Revision);
      fanout.flush();
    }
  }

  /** Returns all keys at a revision, in order. */
  at(revision: number): Map<string, StoredVersion> {
    const keys = new Map<string, StoredVersion>();
    for (const event of this.#log) {
      if (event.revision > revision) break;
      if (event.after === undefined) keys.delete(event.key);
      else keys.set(event.key, event.after);
    }
    return new Map([...keys].sort(([a], [b]) => (a < b ? -1 : 1)));
  }

  #history(query: HistoryQuery): HistoryChunk {
    this.beforeHistory?.();
    const { main, sub } = query.from;
    const first = this.#log.filter(({ revision }) => revision === main).map(hubEvent);
    if (first.length > this.partEventsMax) {
      const end = sub + this.partEventsMax;
      const next = end < first.length ? { main, sub: end } : { main: (main + 1) as Revision, sub: 0 };
      return { ...query, next, events: first.slice(sub, end) };
    }
    const events = this.#log.filter(({ revision }) => revision >= main).map(hubEvent);
    return { ...query, next: { main: (this.revision + 1) as Revision, sub: 0 }, events };
  }

  #emptyTransaction(): BatchCallResult {
    return {
      ok: true,
      bytes: etcdserverpb.TxnResponse.encode({ header: { revision: this.revision } }).finish(),
    };
  }

  #range(bytes: Uint8Array): BatchCallResult {
    const request = decodeMessage("RangeRequest", etcdserverpb.RangeRequest, bytes);
    const { key, rangeEnd } = request;
    const requested = {
      revision: saturatingNumber(request.revision),
      limit: saturatingNumber(request.limit),
    };
    invariant(requested.revision <= this.revision, "no range of the future is asked for");
    this.ranges.push(requested);
    if (requested.revision > 0 && requested.revision < this.compactRevision) {
      this.compactedRequests += 1;
      const message = "etcdserver: mvcc: required revision has been compacted";
      return { ok: false, code: OUT_OF_RANGE, message, unknownOutcome: false };
    }
    const start = binaryString(key);
    const end = binaryString(rangeEnd ?? EMPTY_BYTES);
    const matches = [...this.at(requested.revision > 0 ? requested.revision : this.revision)].filter(
      ([name]) => name >= start && (end === "\0" || name < end),
    );
    const kvs = matches
      .slice(0, requested.limit > 0 ? requested.limit : matches.length)
      .map(([name, version]) => ({ ...version, key: utf8(name), value: utf8(version.value) }));
    this.#lastRangeKeys = kvs.length;
    const response = etcdserverpb.RangeResponse.encode({
      header: { revision: this.revision },
      kvs,
      count: matches.length,
      more: kvs.length < matches.length,
    }).finish();
    this.afterRange?.();
    return { ok: true, bytes: response };
  }
}

function hubEvent({ revision, key, after }: LoggedEvent): HubEvent {
  const type = after === undefined ? mvccpb.Event.EventType.DELETE : mvccpb.Event.EventType.PUT;
  const kv =
    after === undefined
      ? { key: utf8(key), modRevision: revision }
      : { ...after, key: utf8(key), value: utf8(after.value) };
  const bytes = mvccpb.Event.encode({ type, kv }).finish();
  return {
    kind: after === undefined ? "delete" : "put",
    main: revision as Revision,
    key: binaryString(utf8(key)),
    bytes,
    headBytes: bytes.length,
  };
}
