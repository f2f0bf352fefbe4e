import { SYSTEM_CALLER } from "@quorate/auth";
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

/**
 * Receives the result of a health check. `reason` says why the check failed, and is `undefined` if it passed.
 */
type HealthCallback = (reason: string | undefined, warning?: string) => void;

/** The checks that a member in the same process adds to `/livez`. */
export interface MemberLiveness {
  readonly checks: readonly HealthCheck[];
  /**
   * The conditions under which the test read of `/livez` is expected to succeed. If a condition fails, the
   * member can't serve reads, but a restart wouldn't help. `/livez` then skips the read.
   */
  readonly readPreconditions: readonly HealthCheck[];
}

export interface HealthChecksDependencies {
  readonly memberLiveness?: MemberLiveness | undefined;
  /** Checks that watches work. Default: no such check. */
  readonly watchCheck?: HealthCheck | undefined;
  /** Fails while another cluster of the same name runs. Default: it isn't checked. */
  readonly clusterCheck?: HealthCheck | undefined;
  /** The gateway's Range method, with which the checks read a key. */
  readonly range: ApiMethod;
  readonly tracker: Pick<LeaderTracker, "leader">;
  readonly directory: Pick<MemberDirectory, "homeMember" | "isHomeReplaced" | "isLearner" | "isStandby">;
  readonly transport: Pick<Transport, "status">;
  /** Tells whether the gateway is shutting down, and provides a health check for that. */
  readonly stopNotice: ShutdownState;
  /**
   * Reads the active alarms. The list is empty if no member responds in time. `warning` is shown to the
   * operator, but doesn't fail any check.
   */
  readonly alarms: (done: (active: readonly AlarmName[], warning?: string) => void) => void;
}

/** The range request that the health checks send. The key need not exist. */
const PROBE_REQUEST = { key: utf8("health"), limit: 1, keysOnly: true };

/**
 * Checks whether the gateway can serve clients. A check reads a key as a client would, so it fails when
 * client requests fail, and takes no longer than a client request.
 */
export class HealthChecks {
  /** The checks of `/livez`. They fail only for problems that a restart of this process may fix. */
  readonly livez: readonly HealthCheck[];
  /** The checks of `/readyz`: etcd's checks under etcd's names, plus Quorate's own checks. */
  readonly readyz: readonly HealthCheck[];

  constructor(private readonly dependencies: HealthChecksDependencies) {
    const { alarms, transport, stopNotice, memberLiveness, watchCheck, clusterCheck } = dependencies;
    this.livez = [
      { name: "serializable_read", run: (done) => this.#checkLivenessRead(done) },
      ...(memberLiveness?.checks ?? []),
    ];
    this.readyz = [
      {
        name: "data_corruption",
        run: (done) =>
          alarms((activeAlarms) =>
            done(activeAlarms.includes("CORRUPT") ? "alarm CORRUPT is active" : undefined),
          ),
      },
      { name: "serializable_read", run: (done) => this.#sendProbeRead(true, done) },
      { name: "linearizable_read", run: (done) => this.#sendProbeRead(false, done) },
      synchronousCheck("non_learner", () => (this.#isLearner() ? "the member is a learner" : undefined)),
      brokerCheck(() => transport.status),
      stopNotice.check,
      ...[watchCheck, clusterCheck].filter((check) => check !== undefined),
    ];
  }

  /**
   * Runs the checks of `/health`. `done` gets the reason for a failure, which the endpoint shows.
   *
   * @param ignoredAlarms Alarms to ignore.
   * @param serializable True: no leader is needed.
   */
  checkHealth(ignoredAlarms: readonly AlarmName[], serializable: boolean, done: HealthCallback): void {
    const { stopNotice, clusterCheck } = this.dependencies;
    if (stopNotice.isStopping) return done("STOPPING");
    // Skip the split-brain check for liveness probes, which set `serializable`: a restart doesn't end a split
    // brain.
    if (serializable || clusterCheck === undefined)
      return this.#checkOwnCluster(ignoredAlarms, serializable, done);
    clusterCheck.run((fault) =>
      fault === undefined
        ? this.#checkOwnCluster(ignoredAlarms, false, done)
        : done(`TWO CLUSTERS: ${fault}`),
    );
  }

  #checkOwnCluster(ignoredAlarms: readonly AlarmName[], serializable: boolean, done: HealthCallback): void {
    this.dependencies.alarms((activeAlarms, warning) => {
      const alarm = activeAlarms.find((name) => !ignoredAlarms.includes(name));
      if (alarm !== undefined) return done(`ALARM ${alarm}`);
      if (!serializable && this.dependencies.tracker.leader === undefined) return done("RAFT NO LEADER");
      this.#sendProbeRead(serializable, (fault) => {
        const { watchCheck } = this.dependencies;
        if (fault !== undefined) return done(`RANGE ERROR:${fault}`);
        // Skip the watch check for liveness probes, which set `serializable`: restarting the gateway doesn't
        // bring a fan-out back.
        if (serializable || watchCheck === undefined) return done(undefined, warning);
        watchCheck.run((reason) => done(reason && `WATCH ERROR:${reason}`, warning));
      });
    });
  }

  /**
   * Runs the serializable read of `/livez`. The check always passes for a standalone gateway: it has no data
   * of its own, so its reads fail only because of other processes.
   */
  #checkLivenessRead(done: HealthResultCallback): void {
    const { memberLiveness, transport, stopNotice } = this.dependencies;
    const ifReadIsExpectedToWork = (next: () => void): void => {
      if (memberLiveness === undefined || transport.status !== "connected" || stopNotice.isStopping)
        return done(undefined);
      runHealthChecks(memberLiveness.readPreconditions, (faults) =>
        faults.some(Boolean) ? done(undefined) : next(),
      );
    };
    ifReadIsExpectedToWork(() =>
      this.#sendProbeRead(true, (fault, code) =>
        fault === undefined || code === "too-many-requests"
          ? done(undefined)
          : ifReadIsExpectedToWork(() => done(fault)),
      ),
    );
  }

  #sendProbeRead(serializable: boolean, done: (fault: string | undefined, code?: FailureCode) => void): void {
    // Fail immediately. Otherwise the request would wait for the broker for longer than a health probe waits
    // for its response.
    if (this.dependencies.transport.status !== "connected") return done("no connection to a broker");
    const request = etcdserverpb.RangeRequest.encode({ ...PROBE_REQUEST, serializable }).finish();
    // `mayLag` accepts a stale revision. Liveness probes must pass without a quorum, even at a lagging
    // member.
    const context = {
      timeoutMs: Infinity,
      requireLeader: false,
      caller: SYSTEM_CALLER,
      mayLag: true,
    } as const;
    this.dependencies.range(request, context, (outcome) => {
      if (outcome.kind === "ok") done(undefined);
      else done(toClientStatus(outcome.failure).message, outcome.failure.code);
    });
  }

  #isLearner(): boolean {
    const { directory } = this.dependencies;
    const { homeMember } = directory;
    // While a standalone gateway's raft-node is being replaced by a new learner, the gateway still serves all
    // requests. So it must stay ready for its load balancer.
    if (directory.isHomeReplaced) return false;
    // A standby is a learner that is meant to stay one. It counts as ready, because otherwise a failing probe
    // would restart it again and again.
    return homeMember !== undefined && directory.isLearner(homeMember) && !directory.isStandby(homeMember);
  }
}
