import { type Prng, randomInteger, type VirtualTime } from "@quorate/base";
import type { LeaseId } from "@quorate/lease";
import { etcdserverpb, wireId } from "@quorate/protocol";
import { encodeLeaseGrantRequest } from "@quorate/wire";
import type { Operation, PutStep } from "../consistency/checkers/history";
import type { RecordedLease } from "../consistency/checkers/leases";
import { HistoryViolation } from "../consistency/checkers/violation";
import { encodeStoreRequest } from "../consistency/workloads/store-messages";
import { toHistoryOutcome } from "./simulated-client";
import type { SimulatedGateway } from "./simulated-gateway";

const TTL_SECONDS = 2;
/** Around the time at which a lease expires. */
const END_AFTER_MS = { min: TTL_SECONDS * 1000 - 50, max: TTL_SECONDS * 1000 + 300 };

/**
 * A client that reuses the same lease id. Just before a lease expires, it revokes it and grants it again,
 * without waiting in between. So the expiry of the old lease may follow the new grant. It also detaches one
 * key from each lease, and this key must outlive the lease.
 */
export class LeaseRegranter {
  readonly operations: Operation[] = [];
  readonly leases: RecordedLease[] = [];
  /** Changed after a call with an unknown outcome, because that call may still take effect. */
  #id: LeaseId;
  /** True while the outcome of the last revocation is unknown. */
  #isRevoking = false;
  #stopped = false;

  constructor(
    private readonly options: {
      readonly number: number;
      /** See LeaseHolder. */
      readonly clockRateMax: number;
    },
    private readonly dependencies: {
      readonly time: VirtualTime;
      readonly prng: Prng;
      readonly gateway: SimulatedGateway;
    },
  ) {
    this.#id = BigInt(options.number * 100_000) as LeaseId;
  }

  get number(): number {
    return this.options.number;
  }

  start(): void {
    const { time, prng } = this.dependencies;
    time.setTimer(randomInteger(prng, 0, 500), () => this.#grant());
  }

  stop(): void {
    this.#stopped = true;
  }

  #grant(): void {
    if (this.#stopped) return;
    const { time, gateway } = this.dependencies;
    const lease: RecordedLease = {
      id: this.#id.toString(16),
      ttlMs: (TTL_SECONDS * 1000) / this.options.clockRateMax,
      acknowledged: [],
      keys: [],
      revokedAt: Infinity,
    };
    this.leases.push(lease);
    const calledAt = time.now();
    const bytes = encodeLeaseGrantRequest({ id: this.#id, ttlSeconds: TTL_SECONDS });
    gateway.write({ kind: "lease-grant", bytes }, (outcome) => {
      // Both requests are sent together. If one of them failed, the end of the old lease may still follow and
      // end this one.
      if (outcome.kind === "failed" || this.#isRevoking) return this.#useNewId();
      lease.acknowledged.push(calledAt);
      this.#attach(lease);
    });
  }

  #attach(lease: RecordedLease): void {
    const name = `${this.number}.${this.leases.length}`;
    const attachedKey = `lease/${name}`;
    const detachedKey = `freed/${name}`;
    lease.keys.push(attachedKey);
    this.#put({ kind: "put", key: attachedKey, value: name, lease: lease.id }, () =>
      this.#put({ kind: "put", key: detachedKey, value: name, lease: lease.id }, () =>
        this.#put({ kind: "put", key: detachedKey, value: `${name}+` }, () => this.#endLater(lease)),
      ),
    );
  }

  #put(request: PutStep, done: () => void): void {
    const { time, gateway } = this.dependencies;
    const operation: Operation = {
      client: this.number,
      calledAt: time.now(),
      returnedAt: Infinity,
      request,
      outcome: { kind: "unknown", code: "no answer" },
    };
    this.operations.push(operation);
    gateway.write({ kind: "put", bytes: encodeStoreRequest(request).bytes }, (outcome) => {
      operation.returnedAt = time.now();
      operation.outcome = toHistoryOutcome(request, outcome);
      if (outcome.kind === "ok") return done();
      const lease = this.leases.at(-1)!;
      const isGone = outcome.failure.code === "lease-not-found";
      if (isGone && operation.returnedAt < lease.acknowledged[0]! + lease.ttlMs)
        throw new HistoryViolation(
          `lease ${lease.id} ended before its time, together with the one before it`,
        );
      this.#useNewId();
    });
  }

  #endLater(lease: RecordedLease): void {
    const { time, prng, gateway } = this.dependencies;
    const endAt = lease.acknowledged[0]! + randomInteger(prng, END_AFTER_MS.min, END_AFTER_MS.max);
    time.setTimer(Math.max(0, endAt - time.now()), () => {
      if (this.#stopped) return;
      lease.revokedAt = time.now();
      const bytes = etcdserverpb.LeaseRevokeRequest.encode({ ID: wireId(this.#id) }).finish();
      this.#isRevoking = true;
      gateway.write({ kind: "lease-revoke", bytes }, (outcome) => {
        if (outcome.kind === "ok" || !outcome.failure.unknownOutcome) this.#isRevoking = false;
      });
      this.#grant();
    });
  }

  #useNewId(): void {
    this.#isRevoking = false;
    this.#id = (this.#id + 1n) as LeaseId;
    this.start();
  }
}
