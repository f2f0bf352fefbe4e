import { SYSTEM } from "@quorate/auth";
import { utf8 } from "@quorate/base";
import {
  brokerCheck,
  instantCheck,
  runChecks,
  type HealthCheck,
  type HealthVerdict,
  type StopNotice,
} from "@quorate/http-server";
import { etcdserverpb } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import type { LeaderTracker } from "../routing/leader-tracker";
import type { MemberDirectory } from "../routing/member-directory";
import type { ApiMethod } from "../call/api-method";
import { statusOf, type FailureCode } from "../call/request-failure";

/** An active alarm, `NOSPACE` or `CORRUPT`. */
export type AlarmName = string;

type OverallVerdict = (reason: string | undefined, warning?: string) => void;

/** What the member in the same process adds to `/livez`. */
export interface MemberLife {
  readonly checks: readonly HealthCheck[];
  /** While one of these fails, the member has a reason not to answer a read, which a restart would not remove. */
  readonly canRead: readonly HealthCheck[];
}

export interface HealthChecksDependencies {
  readonly memberLife?: MemberLife | undefined;
  /** Probes the way of watches. Default: it isn't checked. */
  readonly watchCheck?: HealthCheck | undefined;
  /** Fails while another cluster of the same name runs. Default: it isn't checked. */
  readonly clusterCheck?: HealthCheck | undefined;
  readonly range: ApiMethod;
  readonly tracker: Pick<LeaderTracker, "leader">;
  readonly directory: Pick<MemberDirectory, "homeMember" | "isHomeReplaced" | "isLearner" | "isStandby">;
  readonly transport: Pick<Transport, "status">;
  readonly stopNotice: StopNotice;
  /** Reads the active alarms; none if no member answers in time. `warning` is for people, and fails no check. */
  readonly alarms: (tell: (active: readonly AlarmName[], warning?: string) => void) => void;
}

/** The read of the health checks. The key need not exist. */
const PROBE = { key: utf8("health"), limit: 1, keysOnly: true };

/**
 * Checks whether the gateway can serve clients. A check reads a key as a client would, so it fails when clients' requests fail, and takes
 * no longer than one of them.
 */
export class HealthChecks {
  /** The checks of `/livez`. They fail only for what a restart of this process may cure. */
  readonly livez: readonly HealthCheck[];
  /** The checks of `/readyz`: etcd's, by etcd's names, and Quorate's own. */
  readonly readyz: readonly HealthCheck[];

  constructor(private readonly dependencies: HealthChecksDependencies) {
    const { alarms, transport, stopNotice, memberLife, watchCheck, clusterCheck } = dependencies;
    this.livez = [
      { name: "serializable_read", run: (verdict) => this.#readOwnData(verdict) },
      ...(memberLife?.checks ?? []),
    ];
    this.readyz = [
      {
        name: "data_corruption",
        run: (verdict) =>
          alarms((active) => verdict(active.includes("CORRUPT") ? "alarm CORRUPT is active" : undefined)),
      },
      { name: "serializable_read", run: (verdict) => this.#read(true, verdict) },
      { name: "linearizable_read", run: (verdict) => this.#read(false, verdict) },
      instantCheck("non_learner", () => (this.#isLearner() ? "the member is a learner" : undefined)),
      brokerCheck(() => transport.status),
      stopNotice.check,
      ...[watchCheck, clusterCheck].filter((check) => check !== undefined),
    ];
  }

  /**
   * Checks for `/health`. The verdict is the reason that the page shows.
   *
   * @param exclude Alarms to ignore.
   * @param serializable True: no leader is needed.
   */
  overall(exclude: readonly AlarmName[], serializable: boolean, verdict: OverallVerdict): void {
    const { stopNotice, clusterCheck } = this.dependencies;
    if (stopNotice.isStopping) return verdict("STOPPING");
    // Probes of liveness ask with `serializable`, and a restart doesn't end the other cluster.
    if (serializable || clusterCheck === undefined) return this.#ownCluster(exclude, serializable, verdict);
    clusterCheck.run((fault) =>
      fault === undefined ? this.#ownCluster(exclude, false, verdict) : verdict(`TWO CLUSTERS: ${fault}`),
    );
  }

  #ownCluster(exclude: readonly AlarmName[], serializable: boolean, verdict: OverallVerdict): void {
    this.dependencies.alarms((active, warning) => {
      const alarm = active.find((name) => !exclude.includes(name));
      if (alarm !== undefined) return verdict(`ALARM ${alarm}`);
      if (!serializable && this.dependencies.tracker.leader === undefined) return verdict("RAFT NO LEADER");
      this.#read(serializable, (fault) => {
        const { watchCheck } = this.dependencies;
        if (fault !== undefined) return verdict(`RANGE ERROR:${fault}`);
        // Probes of liveness ask with `serializable`, and a restart brings no fan-out back.
        if (serializable || watchCheck === undefined) return verdict(undefined, warning);
        watchCheck.run((reason) => verdict(reason && `WATCH ERROR:${reason}`, warning));
      });
    });
  }

  /** A gateway without a member has no data of its own. Its reads fail for the faults of other processes. */
  #readOwnData(verdict: HealthVerdict): void {
    const { memberLife, transport, stopNotice } = this.dependencies;
    const unlessExcused = (next: () => void): void => {
      if (memberLife === undefined || transport.status !== "connected" || stopNotice.isStopping)
        return verdict(undefined);
      runChecks(memberLife.canRead, (faults) => (faults.some(Boolean) ? verdict(undefined) : next()));
    };
    unlessExcused(() =>
      this.#read(true, (fault, code) =>
        fault === undefined || code === "too-many-requests"
          ? verdict(undefined)
          : unlessExcused(() => verdict(fault)),
      ),
    );
  }

  #read(serializable: boolean, verdict: (fault: string | undefined, code?: FailureCode) => void): void {
    // Fails at once. A request would wait for the broker, longer than health probes wait for a response.
    if (this.dependencies.transport.status !== "connected") return verdict("no connection to a broker");
    const request = etcdserverpb.RangeRequest.encode({ ...PROBE, serializable }).finish();
    // Probes of liveness must pass without a majority, also at a member that lags.
    const context = { timeoutMs: Infinity, requireLeader: false, caller: SYSTEM, mayLag: true } as const;
    this.dependencies.range(request, context, (outcome) => {
      if (outcome.kind === "ok") verdict(undefined);
      else verdict(statusOf(outcome.failure).message, outcome.failure.code);
    });
  }

  #isLearner(): boolean {
    const { directory } = this.dependencies;
    const { homeMember } = directory;
    // A separate gateway serves all requests while its raft-node heals, so it stays in its load balancer.
    if (directory.isHomeReplaced) return false;
    // A standby waits for no promotion, and a probe must not restart it for ever.
    return homeMember !== undefined && directory.isLearner(homeMember) && !directory.isStandby(homeMember);
  }
}
