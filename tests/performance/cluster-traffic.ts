import { randomBytes } from "node:crypto";
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "@quorate/base";
import { etcdserverpb } from "@quorate/protocol";

import { GrpcConnection } from "./grpc-connection";

const { CompactionRequest, LeaseGrantRequest, RangeRequest, TxnRequest, TxnResponse } = etcdserverpb;
const { Compare, RangeResponse, WatchRequest, WatchResponse } = etcdserverpb;

const PODS_OF_NODE = 10;
const BYTES = { leases: 500, pods: 8000, events: 700 };
type Resource = keyof typeof BYTES;
/** An API server watches every resource. Most of them hardly ever change. */
const RESOURCES = 50;
const EVENT_LEASE = 7;
/** Kubernetes compacts every five minutes. With this shorter time, a short run has compactions too. */
const COMPACTION_MS = 30_000;
const FILLING_CALLERS = 50;
/** A prime, so that successive updates go to pods that are far apart. */
const POD_STEP = 7919;
const TEXT = Buffer.from(randomBytes(1 << 20).toString("hex"));

/** The times of one run in milliseconds. An event's time begins with its write. */
export interface TrafficTimes {
  readonly writes: number[];
  readonly reads: number[];
  readonly events: number[];
  /** The error of each call that has failed. */
  readonly failures: string[];
}

/** An API server has one connection for each resource. */
type ApiServer = Readonly<Record<Resource | "others", GrpcConnection>>;

/**
 * What the API servers of a Kubernetes send to their store, one API server for each member. For each 100
 * nodes and second: 10 renewals of node leases, 2 updates and 2 reads of pods, and 1 event. Calls start on
 * time, whether or not earlier ones were answered.
 */
export class ClusterTraffic implements Disposable {
  readonly #servers: readonly ApiServer[];
  readonly #nodes: number;
  /** The revision of each key that is updated, for the comparison in the next update. */
  readonly #revisions = new Map<string, number>();
  readonly #jobs: readonly { perSecond: number; run: (number: number) => Promise<void>; begun: number }[];
  #revision = 0;
  #compactTo = 0;
  /** The time of all runs so far. */
  #ranMs = 0;
  #times: TrafficTimes = { writes: [], reads: [], events: [], failures: [] };

  constructor(
    addresses: readonly string[],
    nodes: number,
    certificates?: string,
    compactionMs = COMPACTION_MS,
  ) {
    this.#nodes = nodes;
    this.#servers = addresses.map((address) => ({
      leases: new GrpcConnection(address, { certificates }),
      pods: new GrpcConnection(address, { certificates }),
      events: new GrpcConnection(address, { certificates }),
      others: new GrpcConnection(address, { certificates }),
    }));
    this.#jobs = [
      { perSecond: nodes / 10, run: (n: number) => this.#write(n, "leases", this.#leaseKey(n)) },
      { perSecond: nodes / 50, run: (n: number) => this.#write(n, "pods", this.#podKey(n * POD_STEP)) },
      { perSecond: nodes / 50, run: (n: number) => this.#read(n, this.#podKey(n * POD_STEP)) },
      { perSecond: nodes / 100, run: (n: number) => this.#write(n, "events", this.#eventKey(n)) },
      { perSecond: 1000 / compactionMs, run: () => this.#compact() },
    ].map((job) => ({ ...job, begun: 0 }));
  }

  /** Creates the leases of the nodes and their pods, and then the watches. */
  async prepare(): Promise<void> {
    let next = 0;
    const fill = async (): Promise<void> => {
      for (let n = next++; n < this.#nodes * PODS_OF_NODE; n = next++) {
        if (n < this.#nodes) await this.#write(n, "leases", this.#leaseKey(n));
        await this.#write(n, "pods", this.#podKey(n));
      }
    };
    await Promise.all(Array.from({ length: FILLING_CALLERS }, fill));
    this.#compactTo = this.#revision;
    const grant = LeaseGrantRequest.encode({ TTL: 365 * 86_400, ID: EVENT_LEASE }).finish();
    await this.#server(0).others.call("/etcdserverpb.Lease/LeaseGrant", grant, () => undefined);
    // An API server begins its watches one after the other, so their timers don't all fire at the same
    // moment.
    for (let at = 0; at < RESOURCES; at += 1) {
      const busy = (["leases", "pods"] as const)[at];
      await Promise.all(
        this.#servers.map((server) => this.#watch(server[busy ?? "others"], busy ?? `resource-${at}`)),
      );
      await pause(1000 / RESOURCES);
    }
  }

  /**
   * Sends the traffic for some time, and waits for the responses. The next run goes on where this one ends.
   *
   * @param speed Seconds of traffic that are sent in each second.
   */
  async run(seconds: number, speed = 1): Promise<TrafficTimes> {
    const times: TrafficTimes = (this.#times = { writes: [], reads: [], events: [], failures: [] });
    const calls = new Set<Promise<unknown>>();
    const zero = performance.now() * speed - this.#ranMs;
    const endMs = this.#ranMs + seconds * speed * 1000;
    while (this.#ranMs < endMs) {
      await pause(1);
      this.#ranMs = Math.min(endMs, performance.now() * speed - zero);
      for (const job of this.#jobs) {
        while (job.begun < (this.#ranMs / 1000) * job.perSecond) {
          const call: Promise<unknown> = job
            .run(job.begun++)
            .catch((error: unknown) => times.failures.push(messageOf(error)))
            .then(() => calls.delete(call));
          calls.add(call);
        }
      }
    }
    await Promise.all(calls);
    return times;
  }

  [Symbol.dispose](): void {
    for (const server of this.#servers) for (const connection of Object.values(server)) connection.close();
  }

  /**
   * Writes as Kubernetes does: only if the key is unchanged. The value begins with the time, from which a
   * watcher tells its delay.
   */
  async #write(number: number, resource: Resource, name: string): Promise<void> {
    const path = `/registry/${resource}/${name}`;
    const key = Buffer.from(path);
    const from = Math.floor(Math.random() * (TEXT.length - BYTES[resource]));
    const value = Buffer.from(TEXT.subarray(from, from + BYTES[resource]));
    const began = performance.now();
    value.writeDoubleLE(began);
    const request = TxnRequest.encode({
      compare: [{ key, target: Compare.CompareTarget.MOD, modRevision: this.#revisions.get(path) ?? 0 }],
      success: [{ requestPut: { key, value, lease: resource === "events" ? EVENT_LEASE : 0 } }],
      failure: [{ requestRange: { key } }],
    }).finish();
    const revision = await this.#server(number)[resource].call("/etcdserverpb.KV/Txn", request, (bytes) => {
      const { succeeded, header, responses } = TxnResponse.decode(bytes);
      // A write that has timed out may have taken effect. Without its revision, all later writes of the key
      // would fail.
      if (!succeeded)
        this.#revisions.set(path, Number(responses[0]?.responseRange?.kvs?.[0]?.modRevision ?? 0));
      return succeeded ? Number(header?.revision) : undefined;
    });
    if (revision === undefined) throw new Error(`${path} has changed`);
    this.#times.writes.push(performance.now() - began);
    this.#revision = revision;
    this.#revisions.set(path, revision);
  }

  async #read(number: number, name: string): Promise<void> {
    const request = RangeRequest.encode({ key: Buffer.from(`/registry/pods/${name}`) }).finish();
    const began = performance.now();
    const count = (bytes: Buffer): number => RangeResponse.decode(bytes).kvs.length;
    if ((await this.#server(number).pods.call("/etcdserverpb.KV/Range", request, count)) !== 1)
      throw new Error(`${name} is missing`);
    this.#times.reads.push(performance.now() - began);
  }

  async #compact(): Promise<void> {
    const request = CompactionRequest.encode({ revision: this.#compactTo }).finish();
    // The first compaction takes the revision of the preparation, and the next one needs a later revision.
    this.#compactTo = Math.max(this.#revision, this.#compactTo + 1);
    await this.#server(0).others.call("/etcdserverpb.KV/Compact", request, () => undefined);
  }

  /** Resolves when the watch is created. */
  #watch(connection: GrpcConnection, resource: string): Promise<void> {
    const [key, rangeEnd] = ["/", "0"].map((end) => Buffer.from(`/registry/${resource}${end}`));
    return new Promise((created) => {
      const send = connection.stream("/etcdserverpb.Watch/Watch", (message) => {
        created();
        for (const { kv } of WatchResponse.decode(message).events)
          this.#times.events.push(performance.now() - Buffer.from(kv!.value!.subarray(0, 8)).readDoubleLE());
      });
      const createRequest = { key: key!, rangeEnd: rangeEnd!, progressNotify: true, prevKv: true };
      send(WatchRequest.encode({ createRequest }).finish());
    });
  }

  #server(number: number): ApiServer {
    return this.#servers[number % this.#servers.length]!;
  }

  #leaseKey(number: number): string {
    return `kube-node-lease/node-${number % this.#nodes}`;
  }

  /** Kubernetes keeps an event for an hour. Here a new event then takes its key. */
  #eventKey(number: number): string {
    return `default/event-${number % Math.ceil((this.#nodes / 100) * 3600)}`;
  }

  #podKey(number: number): string {
    const pod = number % (this.#nodes * PODS_OF_NODE);
    return `team-${pod % 100}/pod-${pod}`;
  }
}
