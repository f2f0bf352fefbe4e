import { randomPick, decodeUtf8, utf8 } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { etcdserverpb, saturatingNumber, wireId } from "@quorate/protocol";
import { encodeLeaseGrantRequest } from "@quorate/wire";
import { withinCluster } from "../../../libs/service/src/one-cluster/cluster-link";
import type { CallOutcome } from "../../../services/kv-gateway/src/call/routed-call";
import { HistoryViolation } from "../../consistency/checkers/violation";
import { SimulatedGateway } from "../simulated-gateway";
import type { World } from "./world";

const { PutRequest, PutResponse, DeleteRangeRequest, RangeRequest, RangeResponse } = etcdserverpb;
const { LeaseKeepAliveRequest, LeaseKeepAliveResponse } = etcdserverpb;

export interface AcknowledgedWrite {
  readonly key: string;
  readonly clusterId: bigint;
  readonly revision: number;
  readonly sentAt: number;
}

interface Client {
  readonly gateway: SimulatedGateway;
  /** The time from which this client writes. Before it, no application has moved to this cluster. */
  writesFrom: number;
  lease?: LeaseId;
  hasLock?: boolean;
}

const TICK_MS = 400;

/**
 * The clients, which record the true history. Each cluster that ever runs gets a client of its own, which no
 * partition cuts off. So all clusters that can take writes do so, which is worse than any real choice of the
 * gateways.
 */
export class Clients {
  readonly writes: AcknowledgedWrite[] = [];
  readonly #clients = new Map<bigint, Client>();
  #ticks = 0;

  constructor(private readonly world: World) {
    this.#tick();
  }

  /** Lets the client of every cluster write from now on. */
  startAllWriters(): void {
    for (const client of this.#clients.values()) client.writesFrom = 0;
  }

  /** Returns the keys and the revision of a cluster, by a linearizable read. */
  async read(clusterId: bigint): Promise<{ readonly keys: Set<string>; readonly revision: number }> {
    const bytes = RangeRequest.encode({ key: utf8("key"), rangeEnd: utf8("kez"), keysOnly: true }).finish();
    const { gateway } = this.#clients.get(clusterId) ?? this.#connect(clusterId);
    const response = await this.world.awaitResponse<etcdserverpb.RangeResponse | undefined>((done) =>
      gateway.read({ kind: "range", bytes }, (outcome) =>
        done(outcome.kind === "ok" ? RangeResponse.decode(Uint8Array.from(outcome.bytes)) : undefined),
      ),
    );
    if (response === undefined) throw new HistoryViolation("the cluster answers no read");
    const keys = new Set(response.kvs.map(({ key }) => decodeUtf8(key!)));
    return { keys, revision: saturatingNumber(response.header!.revision!) };
  }

  #tick(): void {
    const { world } = this;
    this.#ticks += 1;
    const serving = world.machines.flatMap(({ node }) => (node?.isServing ? node.status().clusterId : []));
    for (const clusterId of new Set(serving)) {
      const client = this.#clients.get(clusterId) ?? this.#connect(clusterId);
      if (this.#ticks % 5 === 0) this.#renewLeases(client);
      if (world.now < client.writesFrom) continue;
      this.#write(clusterId, client);
      if (this.#ticks % 3 === 0) this.#useLock(client);
    }
    world.time.setTimer(TICK_MS, () => this.#tick());
  }

  #connect(clusterId: bigint): Client {
    const { time, subjects, network, prng, now } = this.world;
    const transport = network.connect("client", withinCluster({ clusterIdentity: { clusterId } }, false));
    const gateway = new SimulatedGateway({ id: clusterId, timeoutMs: 2000 }, { time, subjects, transport });
    const waitMs = this.#clients.size === 0 ? 0 : randomPick(prng, [0, 0, 5000, Infinity, Infinity]);
    const client = { gateway, writesFrom: now + waitMs };
    this.#clients.set(clusterId, client);
    return client;
  }

  #write(clusterId: bigint, { gateway }: Client): void {
    const key = `key ${this.#ticks} of ${clusterId.toString(16)}`;
    const sentAt = this.world.now;
    const lastRevision = this.writes.findLast((write) => write.clusterId === clusterId)?.revision ?? 0;
    gateway.write({ kind: "put", bytes: PutRequest.encode({ key: utf8(key) }).finish() }, (outcome) => {
      if (outcome.kind !== "ok") return;
      const revision = saturatingNumber(PutResponse.decode(outcome.bytes).header!.revision!);
      if (revision <= lastRevision)
        throw new HistoryViolation(`the revision goes back from ${lastRevision} to ${revision}`);
      this.writes.push({ key, clusterId, revision, sentAt });
    });
  }

  #useLock(client: Client): void {
    const { gateway, lease, hasLock } = client;
    const updateOnSuccess = (change: Partial<Client>) => (outcome: CallOutcome) =>
      void (outcome.kind === "ok" && Object.assign(client, change));
    const key = utf8("lock");
    if (lease === undefined) {
      const id = this.world.randomId() as LeaseId;
      const bytes = encodeLeaseGrantRequest({ id, ttlSeconds: 30 });
      gateway.write({ kind: "lease-grant", bytes }, updateOnSuccess({ lease: id }));
    } else if (hasLock === true)
      gateway.write(
        { kind: "delete-range", bytes: DeleteRangeRequest.encode({ key }).finish() },
        updateOnSuccess({ hasLock: false }),
      );
    else
      gateway.write(
        { kind: "put", bytes: PutRequest.encode({ key, lease: wireId(lease) }).finish() },
        updateOnSuccess({ hasLock: true }),
      );
  }

  /**
   * Tries to renew the leases of all clients in the cluster of `own`. If a lost unlock has brought a lock
   * back, a renewal would keep it for ever.
   */
  #renewLeases(own: Client): void {
    for (const { lease } of this.#clients.values()) {
      if (lease === undefined) continue;
      const bytes = LeaseKeepAliveRequest.encode({ ID: wireId(lease) }).finish();
      own.gateway.queryLease({ kind: "keep-alive", bytes }, (outcome) => {
        const ttl =
          outcome.kind === "ok" ? saturatingNumber(LeaseKeepAliveResponse.decode(outcome.bytes).TTL) : 0;
        if (ttl > 0 && lease !== own.lease)
          throw new HistoryViolation("a lease from before a recovery is renewed");
      });
    }
  }
}
