import type { Prng } from "@quorate/base";
import { QuorateClient } from "@quorate/client";

import type { AddressedCluster } from "../../harness/quorate-cluster";
import type { RecordedRun } from "../../consistency/checkers/recorded-run";
import type { ClusterHistory } from "../../consistency/workloads/cluster-history";
import { ApiServerLoad } from "../../consistency/workloads/api-server-load";
import type { Mix } from "../../consistency/workloads/random-request";
import { countViolations, LockContender } from "../../consistency/workloads/lock-contender";
import { QueueLoad } from "../../consistency/workloads/queue-load";
import type { RecordedLeases } from "../../consistency/workloads/recorded-leases";
import type { RecordedLoad } from "../../consistency/workloads/recorded-load";

/** The workloads that a round can have. Watchers run in every round. */
export const WORKLOADS = [
  "register",
  "txn",
  "list-append",
  "leases",
  "locks",
  "queue",
  "kubernetes",
] as const;
export type Workload = (typeof WORKLOADS)[number];

const MIXES: readonly { readonly mix: Mix; readonly keys: number; readonly clients: number }[] = [
  { mix: "register", keys: 3, clients: 4 },
  { mix: "txn", keys: 4, clients: 4 },
  { mix: "list-append", keys: 4, clients: 4 },
];
/**
 * The interval between a client's calls. The rate is low, so that the linearizability search ends in time.
 */
const CALL_EVERY_MS = 60;
/**
 * The most calls of one load. A load with more is replaced by one on other keys, which keeps each key's
 * history short enough for the checkers.
 */
const OPERATIONS_MAX = 1200;
const TIMEOUT_MS = 1500;
const LEASE_HOLDERS = 4;
const CONTENDERS = 4;
const LEASES_END_WITHIN_MS = 60_000;
const LOCK = { lock: "count/lock", value: "count/value" } as const;
const OBJECTS = "/registry/pods/";

/** The workloads of one round. They also find violations that the recorded history doesn't show. */
export class RoundLoads {
  #mixes: { readonly mix: Mix; load: RecordedLoad }[] = [];
  #generation = 0;
  #nextClient = 1;
  #leases: RecordedLeases | undefined;
  #queue: QueueLoad | undefined;
  #apiServers: ApiServerLoad | undefined;
  #contenders: { readonly client: QuorateClient; readonly contender: LockContender }[] = [];

  private constructor(
    private readonly workloads: readonly Workload[],
    private readonly dependencies: {
      readonly cluster: AddressedCluster;
      readonly history: ClusterHistory;
      readonly prng: Prng;
      readonly callEveryMs?: number | undefined;
    },
  ) {}

  static async start(
    workloads: readonly Workload[],
    dependencies: {
      readonly cluster: AddressedCluster;
      readonly history: ClusterHistory;
      readonly prng: Prng;
      /** The interval between a client's calls. Default: the shortest that the checkers can handle. */
      readonly callEveryMs?: number | undefined;
    },
  ): Promise<RoundLoads> {
    const loads = new RoundLoads(workloads, dependencies);
    const { cluster, history, prng } = dependencies;
    for (const { mix } of MIXES) if (workloads.includes(mix)) await loads.#begin(mix);
    if (workloads.includes("leases"))
      loads.#leases = history.holdLeases({
        holders: LEASE_HOLDERS,
        firstClient: 500_000,
        timeoutMs: TIMEOUT_MS,
      });
    if (workloads.includes("kubernetes")) {
      const gateways = cluster.processes.filter(({ service }) => service === "kv-gateway").slice(0, 2);
      const addresses = gateways.map(({ name }) => cluster.address(name));
      loads.#apiServers = new ApiServerLoad(
        { prefix: OBJECTS, addresses, writers: 3, timeoutMs: TIMEOUT_MS },
        prng,
      );
    }
    const connect = (): Promise<QuorateClient> =>
      QuorateClient.connect({ servers: cluster.brokerUrl.split(","), cluster: cluster.name });
    if (workloads.includes("queue"))
      loads.#queue = new QueueLoad(await connect(), await Promise.all([connect(), connect(), connect()]));
    if (workloads.includes("locks"))
      for (let index = 0; index < CONTENDERS; index += 1) {
        const client = await connect();
        loads.#contenders.push({ client, contender: new LockContender(LOCK, client) });
      }
    return loads;
  }

  /** Waits until each recorded load has `count` more responses. */
  async waitForSuccesses(count: number, withinMs: number): Promise<void> {
    await Promise.all(this.#mixes.map(({ load }) => load.waitForSuccesses(count, withinMs)));
  }

  /** Replaces loads that are long enough by new ones. No fault may be active. */
  async renew(): Promise<void> {
    for (const { mix, load } of [...this.#mixes]) {
      if (load.operations.length < OPERATIONS_MAX) continue;
      await load.stop();
      this.#mixes = this.#mixes.filter((entry) => entry.load !== load);
      await this.#begin(mix);
    }
  }

  /**
   * Ends all loads, and waits for their final reads and for leases and jobs to end, as the checkers need.
   *
   * @throws {NotInTimeError} The cluster does not respond.
   */
  async stop(): Promise<void> {
    await Promise.all([
      ...this.#mixes.map(({ load }) => load.stop()),
      this.#leases?.stop(LEASES_END_WITHIN_MS),
      this.#queue?.stop(LEASES_END_WITHIN_MS),
    ]);
    await this.abandon();
  }

  /** Waits only for the calls that have begun. */
  async abandon(): Promise<void> {
    await Promise.all([
      ...this.#mixes.map(({ load }) => load.abandon()),
      this.#leases?.abandon(),
      this.#queue?.abandon(),
      this.#apiServers?.stop(),
      ...this.#contenders.map(({ contender }) => contender.stop()),
    ]);
    for (const { client } of this.#contenders.splice(0)) await client.close();
  }

  /** Counts of calls, which show whether the round did enough. */
  counts(run: RecordedRun): Readonly<Record<string, { readonly seen: number; readonly min: number }>> {
    const log = run.logs[0] ?? [];
    return {
      "changes in the log": { seen: log.length, min: 50 },
      ...(this.#leases === undefined
        ? {}
        : { "leases with keys": { seen: run.leases.filter(({ keys }) => keys.length > 0).length, min: 3 } }),
      ...(this.#queue === undefined ? {} : { "finished jobs": { seen: this.#queue.finished, min: 3 } }),
      ...(this.#apiServers === undefined
        ? {}
        : { "writes of API servers": { seen: this.#apiServers.acknowledgedCount, min: 20 } }),
      ...(!this.workloads.includes("locks")
        ? {}
        : { "counts under the lock": { seen: log.filter(({ key }) => key === LOCK.value).length, min: 3 } }),
    };
  }

  /** The violations that the workloads have found themselves, and that the history checkers don't cover. */
  violations({ logs }: RecordedRun): readonly string[] {
    const log = logs[0] ?? [];
    return [
      ...(this.#leases?.violations ?? []).map((text) => `leases: ${text}`),
      ...(this.#queue?.violations ?? []).map((text) => `queue: ${text}`),
      ...(this.#apiServers?.violations(log) ?? []).map((text) => `kubernetes: ${text}`),
      ...(this.workloads.includes("locks") ? countViolations(log, LOCK) : []).map((text) => `locks: ${text}`),
    ];
  }

  async #begin(mix: Mix): Promise<void> {
    const { keys, clients } = MIXES.find((entry) => entry.mix === mix)!;
    const prefix = `${mix}/${(this.#generation += 1)}/`;
    const firstClient = this.#nextClient;
    this.#nextClient += clients;
    const load = await this.dependencies.history.load({
      ...{ mix, prefix, keys, clients, firstClient },
      everyMs: this.dependencies.callEveryMs ?? CALL_EVERY_MS,
    });
    this.#mixes.push({ mix, load });
  }
}

/** Milliseconds after which the outcome of a recorded call is unknown. */
export const CALL_TIMEOUT_MS = TIMEOUT_MS;
