import { SYSTEM } from "@quorate/auth";
import { utf8 } from "@quorate/base";
import {
  brokerCheck,
  instantCheck,
  type HealthCheck,
  type HealthVerdict,
  type StopNotice,
} from "@quorate/service";
import type { Transport } from "@quorate/transport";
import { etcdserverpb } from "@quorate/wire";
import type { LeaderTracker } from "../routing/leader-tracker";
import type { MemberId } from "../routing/leader-view";
import type { MemberDirectory } from "../routing/member-directory";
import type { ApiMethod } from "../call/api-method";
import { statusOf } from "../call/request-failure";

/** An active alarm, `NOSPACE` or `CORRUPT`. */
export type AlarmName = string;

export interface HealthChecksDependencies {
  readonly range: ApiMethod;
  readonly tracker: Pick<LeaderTracker, "leader">;
  readonly directory: Pick<MemberDirectory, "isLearner">;
  readonly transport: Pick<Transport, "status">;
  readonly stopNotice: StopNotice;
  /** Reads the active alarms; none if no member answers in time. */
  readonly alarms: (tell: (active: readonly AlarmName[]) => void) => void;
}

/** The read of the health checks. The key need not exist. */
const PROBE = { key: utf8("health"), limit: 1, keysOnly: true };

/**
 * Checks whether the gateway can serve clients. A check reads a key as a client would, so it fails when clients' requests fail, and takes
 * no longer than one of them.
 */
export class HealthChecks {
  /** The checks of `/livez`. They pass without a broker, because restarting this process would not bring it back. */
  readonly livez: readonly HealthCheck[] = [
    {
      name: "serializable_read",
      run: (verdict) => {
        if (this.dependencies.transport.status === "disconnected") return verdict(undefined);
        this.#read(true, verdict);
      },
    },
  ];
  /** The checks of `/readyz`: etcd's, by etcd's names, and Quorate's own. */
  readonly readyz: readonly HealthCheck[];

  constructor(
    /** The member that this gateway stands for. */
    private readonly homeMember: MemberId | undefined,
    private readonly dependencies: HealthChecksDependencies,
  ) {
    const { alarms, transport, stopNotice } = dependencies;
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
    ];
  }

  /**
   * Checks for `/health`. The verdict is the reason that the page shows.
   *
   * @param exclude Alarms to ignore.
   * @param serializable True: no leader is needed.
   */
  overall(exclude: readonly AlarmName[], serializable: boolean, verdict: HealthVerdict): void {
    if (this.dependencies.stopNotice.isStopping) return verdict("STOPPING");
    this.dependencies.alarms((active) => {
      const alarm = active.find((name) => !exclude.includes(name));
      if (alarm !== undefined) return verdict(`ALARM ${alarm}`);
      if (!serializable && this.dependencies.tracker.leader === undefined) return verdict("RAFT NO LEADER");
      this.#read(serializable, (fault) => verdict(fault === undefined ? undefined : `RANGE ERROR:${fault}`));
    });
  }

  #read(serializable: boolean, verdict: HealthVerdict): void {
    // Fails at once. A request would wait for the broker, longer than health probes wait for an answer.
    if (this.dependencies.transport.status !== "connected") return verdict("no connection to a broker");
    const request = etcdserverpb.RangeRequest.encode({ ...PROBE, serializable }).finish();
    const context = { timeoutMs: Infinity, requireLeader: false, caller: SYSTEM };
    this.dependencies.range(request, context, (outcome) => {
      verdict(outcome.kind === "ok" ? undefined : statusOf(outcome.failure).message);
    });
  }

  #isLearner(): boolean {
    const { homeMember } = this;
    return homeMember !== undefined && this.dependencies.directory.isLearner(homeMember);
  }
}
