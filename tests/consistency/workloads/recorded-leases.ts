import { setTimeout as pause } from "node:timers/promises";

import { randomChance, randomInteger, type Prng } from "@quorate/base";

import type { RecordedLease } from "../checkers/leases";
import type { HistoryRecorder } from "../checkers/history-recorder";
import { CallError, EtcdClient } from "../../harness/etcd-client";
import { eventually } from "../../harness/eventually";
import type { StoreClient } from "./store-client";

/** The prefix of all keys with leases. */
export const LEASE_PREFIX = "lease/";

const NOT_FOUND = 5;
const ALREADY_EXISTS = 9;
const RETRY_MS = 100;

export interface LeaseLoadOptions {
  readonly holders: number;
  /** The client number of the first holder. All clients of a history need different numbers. */
  readonly firstClient: number;
  readonly timeoutMs: number;
}

/** The clients of a holder: one for recorded puts, one for lease calls. */
interface HolderEndpoint {
  readonly store: StoreClient;
  readonly address: string;
}

/**
 * A workload of lease holders, with one lease at a time each. A holder grants a lease, attaches keys, renews
 * it every third of its TTL for a while, then revokes or abandons it. Each acknowledged grant and renewal is
 * recorded for the checkers.
 */
export class RecordedLeases {
  readonly leases: RecordedLease[] = [];
  /** Responses that contradict each other. */
  readonly violations: string[] = [];
  readonly #holders: readonly Promise<void>[];
  #stopped = false;

  constructor(
    private readonly options: LeaseLoadOptions,
    private readonly dependencies: {
      readonly recorder: HistoryRecorder;
      readonly prng: Prng;
      readonly endpoints: readonly HolderEndpoint[];
    },
  ) {
    const { endpoints } = dependencies;
    this.#holders = Array.from({ length: options.holders }, (_, index) =>
      this.#runHolder(options.firstClient + index, endpoints[index % endpoints.length]!),
    );
  }

  /** Waits for the calls that have begun, and starts no more. */
  async abandon(): Promise<void> {
    this.#stopped = true;
    await Promise.all(this.#holders);
  }

  /**
   * Also waits for the end of all leases.
   *
   * @throws {NotInTimeError} A key lives much longer than its lease.
   */
  async stop(withinMs: number): Promise<void> {
    await this.abandon();
    const { store } = this.dependencies.endpoints[0]!;
    const everything = { kind: "range", key: LEASE_PREFIX, rangeEnd: `${LEASE_PREFIX}~` } as const;
    await eventually("all leases to end", { withinMs, everyMs: 250 }, async () => {
      const outcome = await store.call(everything);
      return outcome.kind === "ok" && outcome.result.kind === "range" && outcome.result.kvs.length === 0;
    });
  }

  async #runHolder(clientNumber: number, { store, address }: HolderEndpoint): Promise<void> {
    const { prng } = this.dependencies;
    const client = new EtcdClient({ address, deadlineMs: this.options.timeoutMs });
    try {
      for (let count = 1; !this.#stopped; count += 1) {
        const lease = await this.#grant(client, clientNumber * 100_000 + count);
        if (lease === undefined) {
          await pause(RETRY_MS);
          continue;
        }
        if (!(await this.#attach(clientNumber, store, lease, randomInteger(prng, 1, 3)))) continue;
        await this.#renew(client, lease, randomInteger(prng, 0, 6));
        if (randomChance(prng, 0.3)) await this.#revoke(client, lease);
      }
    } finally {
      client.close();
    }
  }

  async #grant(client: EtcdClient, id: number): Promise<RecordedLease | undefined> {
    const ttlSeconds = randomInteger(this.dependencies.prng, 2, 4);
    const lease: RecordedLease = {
      id: id.toString(16),
      ttlMs: ttlSeconds * 1000,
      acknowledged: [],
      keys: [],
      revokedAt: Infinity,
    };
    this.leases.push(lease);
    const calledAt = performance.now();
    const granted = await this.#attempt(
      () => client.leaseGrant({ ID: id, TTL: ttlSeconds }),
      [ALREADY_EXISTS],
    );
    if (granted === undefined) return undefined;
    lease.acknowledged.push(calledAt);
    return lease;
  }

  /** @returns Whether the lease may still exist. */
  async #attach(
    clientNumber: number,
    store: StoreClient,
    lease: RecordedLease,
    keys: number,
  ): Promise<boolean> {
    for (let index = 0; index < keys; index += 1) {
      const key = `${LEASE_PREFIX}${lease.id}/${index}`;
      const request = {
        kind: "put",
        key,
        value: `${clientNumber}:${lease.id}:${index}`,
        lease: lease.id,
      } as const;
      lease.keys.push(key);
      const recordOutcome = this.dependencies.recorder.call(clientNumber, request);
      const { outcome } = recordOutcome(await store.call(request));
      if (outcome.kind === "refused") {
        this.#checkMayHaveEnded(lease, `a key could not be attached (${outcome.code})`);
        return false;
      }
    }
    return true;
  }

  async #renew(client: EtcdClient, lease: RecordedLease, times: number): Promise<void> {
    for (let time = 0; time < times && !this.#stopped; time += 1) {
      await pause(lease.ttlMs / 3);
      const calledAt = performance.now();
      const ID = Number.parseInt(lease.id, 16);
      const responses = await this.#attempt(() => client.leaseKeepAlive([{ ID }]), []);
      const [response] = responses ?? [];
      if (response === undefined) continue;
      if (Number(response.TTL) === 0)
        return this.#checkMayHaveEnded(lease, "a renewal was told that it is gone");
      lease.acknowledged.push(calledAt);
    }
  }

  async #revoke(client: EtcdClient, lease: RecordedLease): Promise<void> {
    lease.revokedAt = performance.now();
    const ID = Number.parseInt(lease.id, 16);
    await this.#attempt(() => client.leaseRevoke({ ID }), [NOT_FOUND]);
  }

  /** @returns `undefined` if the call failed, as any call may during a fault. */
  async #attempt<T>(call: () => Promise<T>, expectedCodes: readonly number[]): Promise<T | undefined> {
    try {
      return await call();
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if ([NOT_FOUND, ALREADY_EXISTS].includes(error.code) && !expectedCodes.includes(error.code))
        this.violations.push(`a call about a lease was answered ${error.message}`);
      return undefined;
    }
  }

  #checkMayHaveEnded(lease: RecordedLease, what: string): void {
    const now = performance.now();
    const aliveUntil = Math.max(...lease.acknowledged) + lease.ttlMs;
    if (now < aliveUntil && lease.revokedAt > now)
      this.violations.push(`${what}: lease ${lease.id} at ${now}, alive until ${aliveUntil}`);
  }
}
