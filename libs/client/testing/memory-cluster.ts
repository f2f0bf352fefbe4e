import { binaryString, copyBytes, type Clock, type Timer } from "@quorate/base";
import { isReadOnlyTxn, type Event, type KeyValue, type LeaseId, type Revision } from "@quorate/mvcc";
import {
  decodeBatchRequest,
  decodeMessage,
  encodeBatchResponse,
  etcdserverpb,
  decodeOfferRequest,
  hasQuotaMarginFlag,
  signedId,
  type BatchCallResult,
  type BatchCall,
} from "@quorate/protocol";
import {
  JobOffers,
  STATE_COLUMNS,
  StateMachine,
  type Command,
  type CommandOutcome,
  type ReadOutcome,
  type StateColumn,
} from "@quorate/state-machine";
import { MemoryKeyValueStore } from "@quorate/storage";
import type { InboundMessage, Transport } from "@quorate/transport";
import {
  decodeCommand,
  decodeFeedBatch,
  decodeRangeRequest,
  decodeRead,
  encodeFeedBatch,
  ResponseEncoder,
  type Subjects,
} from "@quorate/wire";
import { MeteredView } from "./metered-view";
import { ScriptedFanout } from "./scripted-fanout";

const NOT_FOUND = 5;
const TERM = 3;

export interface MemoryClusterDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
}

/**
 * A cluster for tests of the client: the real state machine with a store in memory, leases that expire on the
 * test's clock, and a fan-out. It has no log and no members, so calls take effect and are answered at once.
 */
export class MemoryCluster {
  /** How many of the next batches take effect but get no response. */
  unanswered = 0;
  /** How many of the next batches are delayed until `deliverLate` is called. */
  late = 0;
  /** Whether more writes and a compaction follow each batch. */
  compactsAfterBatch = false;
  /**
   * Whether all writes in batches are rejected, as in a store that has also used up the headroom beyond its
   * quota.
   */
  isFull = false;
  /** Whether only the workers of a queue get leases, as in a store that has reached its quota. */
  grantsOnlyInMargin = false;
  /** Larger writes are refused. */
  requestBytesMax = Infinity;
  /** If false, a request for job offers is served as an ordinary range, as by a member of 0.4.0. */
  offersJobs = true;
  /** The number of batches that have arrived. */
  batches = 0;
  /** Called when a batch arrives, before it is counted. */
  beforeBatch: ((calls: readonly BatchCall[]) => void) | undefined;
  readonly #store = new MemoryKeyValueStore<StateColumn>(STATE_COLUMNS);
  /** Counts the steps of all reads of the store. */
  readonly view = new MeteredView(this.#store);
  readonly #machine = new StateMachine({}, { view: this.view });
  readonly #offers = new JobOffers();
  readonly #encoder = new ResponseEncoder({ clusterId: 1n, memberId: 2n });
  readonly fanout: ScriptedFanout;
  readonly #expiries = new Map<bigint, { readonly ttlSeconds: number; timer: Timer }>();
  readonly #delayedBatches: BatchCall[][] = [];
  #leaseIds = 0xa0n;

  constructor(private readonly dependencies: MemoryClusterDependencies) {
    const { transport, subjects } = dependencies;
    const { revision } = this.#machine.position;
    this.fanout = new ScriptedFanout({ source: 1, revision }, { transport, subjects });
    transport.subscribe(subjects.api("kv", "batch"), (message) => this.#batch(message));
    this.#serve("grant", (payload) => this.#grant(payload));
    this.#serve("revoke", (payload) => {
      const { ID } = decodeMessage("LeaseRevokeRequest", etcdserverpb.LeaseRevokeRequest, payload);
      return this.#end(signedId(ID));
    });
    this.#serve("keepalive", (payload) => {
      const { ID } = decodeMessage("LeaseKeepAliveRequest", etcdserverpb.LeaseKeepAliveRequest, payload);
      return this.#renew(signedId(ID));
    });
  }

  /** All keys, in order. */
  get keys(): string[] {
    const everything = etcdserverpb.RangeRequest.encode({ key: ZERO, rangeEnd: ZERO }).finish();
    const result = this.#machine.read(decodeRead({ kind: "range", bytes: everything }));
    return result.ok && result.kind === "range"
      ? result.response.kvs.map(({ key }) => Buffer.from(key).toString())
      : [];
  }

  /** The ids of all leases. */
  get leases(): bigint[] {
    return [...this.#expiries.keys()];
  }

  /** Revokes a lease. */
  revoke(id: bigint): void {
    this.#end(id);
  }

  /** Applies the late batches. Nobody waits for their responses any more. */
  deliverLate(): void {
    for (const call of this.#delayedBatches.splice(0).flat()) this.#call(call);
  }

  #batch({ payload, reply }: InboundMessage): void {
    const calls = decodeBatchRequest(copyBytes(payload));
    this.beforeBatch?.(calls);
    this.batches += 1;
    if (this.late > 0) {
      this.late -= 1;
      this.#delayedBatches.push(calls);
      return;
    }
    const responses = calls.map((call) => this.#call(call));
    if (this.compactsAfterBatch) this.#compact();
    if (this.unanswered > 0) this.unanswered -= 1;
    else this.dependencies.transport.publish(reply!, encodeBatchResponse(responses));
  }

  #call({ kind, bytes }: BatchCall): BatchCallResult {
    if (kind === "range") {
      const result = this.#serveOffers(bytes) ?? this.#machine.read(decodeRead({ kind, bytes }));
      if (!result.ok || result.kind !== "range") return { ok: false, ...REFUSED };
      return { ok: true, bytes: this.#encoder.range(result.response, TERM) };
    }
    const command = decodeCommand({ kind, bytes });
    if (command.kind === "txn" && isReadOnlyTxn(command.request)) {
      const result = this.#machine.read(decodeRead({ kind: "txn", bytes }));
      if (!result.ok || result.kind !== "txn") return { ok: false, ...REFUSED };
      return { ok: true, bytes: this.#encoder.txn(result.response, TERM) };
    }
    if (bytes.length > this.requestBytesMax) return { ok: false, ...TOO_LARGE };
    if (this.isFull) return { ok: false, ...NO_SPACE };
    const outcome = this.#apply(command);
    if (!outcome.ok) {
      if (outcome.error.code === "key-not-found") return { ok: false, ...KEY_NOT_FOUND };
      const isLeaseGone = outcome.error.code === "lease-not-found";
      return { ok: false, ...(isLeaseGone ? LEASE_NOT_FOUND : REFUSED) };
    }
    const { response } = outcome;
    switch (response.kind) {
      case "put":
        return { ok: true, bytes: this.#encoder.put(response.response, TERM) };
      case "delete-range":
        return { ok: true, bytes: this.#encoder.deleteRange(response.response, TERM) };
      case "txn":
        return { ok: true, bytes: this.#encoder.txn(response.response, TERM) };
      default:
        return { ok: false, ...REFUSED };
    }
  }

  #serveOffers(bytes: Uint8Array): ReadOutcome | undefined {
    const offerRequest = decodeOfferRequest(bytes);
    if (offerRequest === undefined || !this.offersJobs) return undefined;
    const budget = { bytes: Infinity, rows: Infinity };
    const context = { store: this.#machine, budget, now: this.dependencies.clock.now() };
    return this.#offers.offerJobs(
      { kind: "slice", request: decodeRangeRequest(bytes) },
      offerRequest,
      context,
    );
  }

  #compact(): void {
    const bytes = etcdserverpb.PutRequest.encode({ key: Buffer.from("zzz") }).finish();
    for (let count = 0; count < 2; count += 1) this.#apply(decodeCommand({ kind: "put", bytes }));
    const revision = this.#machine.position.revision;
    this.#apply({ kind: "compact", request: { revision, physical: false } });
    this.fanout.hub.compacted(revision);
  }

  #apply(command: Command): CommandOutcome {
    const { index, revision: prevRevision } = this.#machine.position;
    const batch = this.#store.batch();
    const { outcomes, events } = this.#machine.apply(
      [{ index: index + 1, term: TERM, commands: [command] }],
      batch,
    );
    batch.write({ sync: false });
    const { revision, compactRevision } = this.#machine.position;
    for (const { kind, kv } of events) if (kind === "delete") this.view.deleted.add(binaryString(kv.key));
    const head = { prevRevision, revision, compactRevision, term: TERM, authVersion: 2, bare: false };
    const feedEvents = events.map((event) => ({ event, prevKv: this.#previousVersion(event) }));
    this.fanout.hub.feed(
      decodeFeedBatch(encodeFeedBatch(head as Parameters<typeof encodeFeedBatch>[0], feedEvents)),
    );
    this.fanout.flush();
    return outcomes[0]![0]!;
  }

  #previousVersion({ main, kv: { key } }: Event): KeyValue | undefined {
    const bytes = etcdserverpb.RangeRequest.encode({ key, revision: main - 1 }).finish();
    const result = this.#machine.read(decodeRead({ kind: "range", bytes }));
    return result.ok && result.kind === "range" ? result.response.kvs[0] : undefined;
  }

  #serve(method: string, respond: (payload: Uint8Array) => Uint8Array | undefined): void {
    const { transport, subjects } = this.dependencies;
    transport.subscribe(subjects.api("lease", method), ({ payload, reply }) => {
      const lacksSpace = method === "grant" && this.grantsOnlyInMargin && !hasQuotaMarginFlag(payload);
      const bytes = lacksSpace ? undefined : respond(copyBytes(payload));
      if (bytes !== undefined) return transport.publish(reply!, bytes);
      const { code, message } = lacksSpace ? NO_SPACE : LEASE_NOT_FOUND;
      const headers = { "Nats-Service-Error-Code": `${code}`, "Nats-Service-Error": message };
      transport.publish(reply!, new Uint8Array(0), { headers });
    });
  }

  #grant(payload: Uint8Array): Uint8Array {
    const { TTL, ID } = decodeMessage("LeaseGrantRequest", etcdserverpb.LeaseGrantRequest, payload);
    const id = signedId(ID) || (this.#leaseIds += 1n);
    const ttlSeconds = Number(TTL);
    this.#apply({ kind: "lease-grant", request: { id: id as LeaseId, ttlSeconds } });
    this.#expiries.set(id, { ttlSeconds, timer: this.#expiry(id, ttlSeconds) });
    return this.#leaseTtl(id, ttlSeconds);
  }

  #renew(id: bigint): Uint8Array {
    const lease = this.#expiries.get(id);
    if (lease === undefined) return this.#leaseTtl(id, 0);
    lease.timer.cancel();
    lease.timer = this.#expiry(id, lease.ttlSeconds);
    return this.#leaseTtl(id, lease.ttlSeconds);
  }

  #end(id: bigint): Uint8Array | undefined {
    const lease = this.#expiries.get(id);
    if (lease === undefined) return undefined;
    lease.timer.cancel();
    this.#expiries.delete(id);
    this.#apply({ kind: "lease-revoke", request: { id: id as LeaseId } });
    return this.#encoder.compact({ revision: this.#machine.position.revision }, TERM);
  }

  #expiry(id: bigint, ttlSeconds: number): Timer {
    return this.dependencies.clock.setTimer(ttlSeconds * 1000, () => this.#end(id));
  }

  #leaseTtl(id: bigint, ttlSeconds: number): Uint8Array {
    const revision: Revision = this.#machine.position.revision;
    return this.#encoder.leaseKeepAlive({ revision, id: id as LeaseId, ttlSeconds }, TERM);
  }
}

const ZERO = new Uint8Array(1);
const LEASE_NOT_FOUND = {
  code: NOT_FOUND,
  message: "etcdserver: requested lease not found",
  unknownOutcome: false,
};
const KEY_NOT_FOUND = {
  code: 3,
  message: "etcdserver: key not found",
  unknownOutcome: false,
  name: "key-not-found",
};
const NO_SPACE = { code: 8, message: "etcdserver: mvcc: database space exceeded", unknownOutcome: false };
const TOO_LARGE = { code: 3, message: "etcdserver: request is too large", unknownOutcome: false };
const REFUSED = { code: 13, message: "refused by the memory cluster", unknownOutcome: false };
