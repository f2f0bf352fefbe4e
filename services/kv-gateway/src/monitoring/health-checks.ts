import { SYSTEM } from "@quorate/auth";
import { utf8 } from "@quorate/base";
import {
  brokerCheck,
  synchronousCheck,
  runHealthChecks,
  type HealthCheck,
  type HealthResultCallback,
  type ShutdownState,
} from "@quorate/http-server";
import { etcdserverpb } from "@quorate/protocol";
import type { Transport } from "@quorate/transport";
import type { LeaderTracker } from "../routing/leader-tracker";
import type { MemberDirectory } from "../routing/member-directory";
import type { ApiMethod } from "../call/api-method";
import { toClientStatus, type FailureCode } from "../call/request-failure";

/** An active alarm, `NOSPACE` or `CORRUPT`. */
export type AlarmName = string;

type HealthCallback = (reason: string | undefined, warning?: string) => void;

/** What the member in the same process adds to `/livez`. */
export interface MemberLiveness {
  readonly checks: readonly HealthCheck[];
  /**
   * The preconditions of the read check. While one fails, the member has a reason not to serve a read, which
   * a restart would not remove.
   */
  readonly readPreconditions: readonly HealthCheck[];
}

export interface HealthChecksDependencies {
  readonly memberLiveness?: MemberLiveness | undefined;
  /** Checks that watches work. Default: no such check. */
  readonly watchCheck?: HealthCheck | undefined;
  /** Fails while another cluster of the same name runs. Default: it isn't checked. */
  readonly clusterCheck?: HealthCheck | undefined;
  readonly range: ApiMethod;
  readonly tracker: Pick<LeaderTracker, "leader">;
  readonly directory: Pick<MemberDirectory, "homeMember" | "isHomeReplaced" | "isLearner" | "isStandby">;
  readonly transport: Pick<Transport, "status">;
  readonly stopNotice: ShutdownState;
  /**
   * Reads the active alarms; none if no member responds in time. `warning` is for people, and fails no check.
   */
  readonly alarms: (done: (active: readonly AlarmName[], warning?: string) => void) => void;
}

/** The read of the health checks. The key need not exist. */
const PROBE_REQUEST = { key: utf8("health"), limit: 1, keysOnly: true };

/**
 * Checks whether the gateway can serve clients. A check reads a key as a client would, so it fails when
 * clients' requests fail, and takes no longer than one of them.
 */
export class HealthChecks {
  /** The checks of `/livez`. They fail only for what a restart of this process may cure. */
  readonly livez: readonly HealthCheck[];
  /** The checks of `/readyz`: etcd's, by etcd's names, and Quorate's own. */
  readonly readyz: readonly HealthCheck[];

  constructor(private readonly dependencies: HealthChecksDependencies) {
    const { alarms, transport, stopNotice, memberLiveness, watchCheck, clusterCheck } = dependencies;
    this.livez = [
      { name: "serializable_read", run: (done) => this.#readOwnData(done) },
      ...(memberLiveness?.checks ?? []),
    ];
    this.readyz = [
      {
        name: "data_corruption",
        run: (done) =>
          alarms((active) => done(active.includes("CORRUPT") ? "alarm CORRUPT is active" : undefined)),
      },
      { name: "serializable_read", run: (done) => this.#read(true, done) },
      { name: "linearizable_read", run: (done) => this.#read(false, done) },
      synchronousCheck("non_learner", () => (this.#isLearner() ? "the member is a learner" : undefined)),
      brokerCheck(() => transport.status),
      stopNotice.check,
      ...[watchCheck, clusterCheck].filter((check) => check !== undefined),
    ];
  }

  /**
   * Runs the checks of `/health`. `done` gets the reason for a failure, which the endpoint shows.
   *
   * @param exclude Alarms to ignore.
   * @param serializable True: no leader is needed.
   */
  checkHealth(exclude: readonly AlarmName[], serializable: boolean, done: HealthCallback): void {
    const { stopNotice, clusterCheck } = this.dependencies;
    if (stopNotice.isStopping) return done("STOPPING");
    // Liveness probes set `serializable`, and a restart doesn't end a split brain.
    if (serializable || clusterCheck === undefined) return this.#checkOwnCluster(exclude, serializable, done);
    clusterCheck.run((fault) =>
      fault === undefined ? this.#checkOwnCluster(exclude, false, done) : done(`TWO CLUSTERS: ${fault}`),
    );
  }

  #checkOwnCluster(exclude: readonly AlarmName[], serializable: boolean, done: HealthCallback): void {
    this.dependencies.alarms((active, warning) => {
      const alarm = active.find((name) => !exclude.includes(name));
      if (alarm !== undefined) return done(`ALARM ${alarm}`);
      if (!serializable && this.dependencies.tracker.leader === undefined) return done("RAFT NO LEADER");
      this.#read(serializable, (fault) => {
        const { watchCheck } = this.dependencies;
        if (fault !== undefined) return done(`RANGE ERROR:${fault}`);
        // Liveness probes set `serializable`, and a restart brings no fan-out back.
        if (serializable || watchCheck === undefined) return done(undefined, warning);
        watchCheck.run((reason) => done(reason && `WATCH ERROR:${reason}`, warning));
      });
    });
  }

  /**
   * The liveness read. It passes for a gateway without a member, which has no data of its own: its reads fail
   * for the faults of other processes.
   */
  #readOwnData(done: HealthResultCallback): void {
    const { memberLiveness, transport, stopNotice } = this.dependencies;
    const ifShouldBeReadable = (next: () => void): void => {
      if (memberLiveness === undefined || transport.status !== "connected" || stopNotice.isStopping)
        return done(undefined);
      runHealthChecks(memberLiveness.readPreconditions, (faults) =>
        faults.some(Boolean) ? done(undefined) : next(),
      );
    };
    ifShouldBeReadable(() =>
      this.#read(true, (fault, code) =>
        fault === undefined || code === "too-many-requests"
          ? done(undefined)
          : ifShouldBeReadable(() => done(fault)),
      ),
    );
  }

  #read(serializable: boolean, done: (fault: string | undefined, code?: FailureCode) => void): void {
    // Fails at once. A request would wait for the broker, longer than health probes wait for a response.
    if (this.dependencies.transport.status !== "connected") return done("no connection to a broker");
    const request = etcdserverpb.RangeRequest.encode({ ...PROBE_REQUEST, serializable }).finish();
    // Liveness probes must pass without a quorum, also at a member that lags.
    const context = { timeoutMs: Infinity, requireLeader: false, caller: SYSTEM, mayLag: true } as const;
    this.dependencies.range(request, context, (outcome) => {
      if (outcome.kind === "ok") done(undefined);
      else done(toClientStatus(outcome.failure).message, outcome.failure.code);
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
