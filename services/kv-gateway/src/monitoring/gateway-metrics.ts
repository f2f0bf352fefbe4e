import { registerProcessMetrics } from "@quorate/http-server";
import { countWatchers } from "@quorate/inspection";
import { QUORATE_VERSION, registerMemberMetrics, type MetricRegistry, type Sample } from "@quorate/telemetry";
import type { StatusReportWithAge, NodeStatus, StatusWithMetrics, StatusWithReports } from "@quorate/wire";
import { countNatsWatchers } from "../api/inspection/status-reports";
import type { MemberId } from "../routing/leader-view";
import type { Gateway } from "../gateway";
import { ETCD_CLUSTER_VERSION, ETCD_COMPATIBLE_VERSION } from "../version";

export interface GatewayMetricsOptions {
  /** How long the metrics wait for the member's status, in milliseconds. */
  readonly statusTimeoutMs: number;
}

/**
 * The metrics of a gateway and of its home member (the member whose id it reports), under etcd's metric names
 * where these exist. The values are read only when the metrics are collected.
 */
export class GatewayMetrics {
  /**
   * The status that `#describedMember` returned at the last {@link collect}. That member is the one whose
   * metrics this gateway reports.
   */
  #memberStatus: NodeStatus | undefined;
  /**
   * The member that etcd's per-member metrics describe. This is the gateway's home member, if it has one.
   *
   * Otherwise the gateway picks the current leader. It keeps that member as long as the member responds,
   * because switching members would make the counters jump.
   */
  #describedMember: MemberId | undefined;
  /**
   * Whether the known leader responded at the last {@link collect}. The leader is queried because an idle
   * gateway wouldn't otherwise notice that the leader is gone.
   */
  #hasLeader = false;
  /**
   * The status reports of services, collected from `#describedMember` and from the leader. The leader is
   * asked too because a fan-out reports to the member that supplies its events, which is usually the leader.
   */
  #statusReports: readonly StatusReportWithAge[] = [];

  constructor(
    private readonly options: GatewayMetricsOptions,
    private readonly gateway: Pick<
      Gateway,
      "tracker" | "queries" | "proposer" | "readers" | "directory" | "watch" | "activity"
    >,
    private readonly registry: MetricRegistry,
    /**
     * The registry for the metrics that have the name of a client application (its service name) as a label.
     */
    private readonly namedRegistry = registry,
  ) {
    registerProcessMetrics(registry);
    this.#registerVersions();
    this.#registerLeadership();
    this.#registerBatches();
    this.#registerWatches();
    registerMemberMetrics(registry, () => this.#memberStatus);
  }

  /**
   * Passes all metrics to `done`, in Prometheus' text format. The member's metrics are left out if the member
   * doesn't respond in time.
   */
  collect(done: (text: string) => void): void {
    const { statusTimeoutMs } = this.options;
    const leader = this.gateway.tracker.leader?.member;
    this.#describedMember = this.gateway.directory.homeMember ?? this.#describedMember ?? leader;
    const member = this.#describedMember;
    const finishCollection = (
      status: StatusWithMetrics | undefined,
      hasLeader: boolean,
      leaderStatus?: StatusWithReports,
    ): void => {
      this.#memberStatus = status;
      this.#statusReports = [...(status?.notes ?? []), ...(leaderStatus?.notes ?? [])];
      this.#hasLeader = hasLeader;
      done(this.registry.text() + (status?.metrics ?? ""));
      if (status === undefined) this.#describedMember = undefined;
    };
    if (member === undefined) return finishCollection(undefined, false);
    this.gateway.queries.metrics(member, statusTimeoutMs, (status) => {
      if (leader === undefined || leader === member)
        return finishCollection(status, leader === member && status !== undefined);
      this.gateway.queries.statusReports(leader, statusTimeoutMs, (leaderStatus) =>
        finishCollection(status, leaderStatus !== undefined, leaderStatus),
      );
    });
  }

  #registerVersions(): void {
    const { registry } = this;
    const versions = { server_version: ETCD_COMPATIBLE_VERSION, quorate_version: QUORATE_VERSION };
    registry.observe(
      "gauge",
      "etcd_server_version",
      "The etcd version that clients are told, and the version of Quorate.",
      () => [{ labels: versions, value: 1 }],
    );
    registry.observe(
      "gauge",
      "etcd_cluster_version",
      "The etcd cluster version that clients are told.",
      () => [
        { labels: { cluster_version: ETCD_CLUSTER_VERSION.split(".").slice(0, 2).join(".") }, value: 1 },
      ],
    );
  }

  #registerLeadership(): void {
    const { registry } = this;
    const { tracker, directory } = this.gateway;
    const toGaugeValue = (value: boolean): number => (value ? 1 : 0);
    registry.observe("gauge", "etcd_server_has_leader", "1 if there is a leader that answers, else 0.", () =>
      toGaugeValue(this.#hasLeader),
    );
    const leaderChanges = registry.counter(
      "etcd_server_leader_changes_seen_total",
      "New leaders that the gateway has seen.",
    );
    let lastLeaderAndTerm: string | undefined;
    tracker.onChange(() => {
      const { leader } = tracker;
      const currentLeaderAndTerm =
        leader === undefined ? lastLeaderAndTerm : `${leader.member}@${leader.term}`;
      if (currentLeaderAndTerm !== lastLeaderAndTerm) leaderChanges.value += 1;
      lastLeaderAndTerm = currentLeaderAndTerm;
    });
    const registerMemberGauge = (
      name: string,
      help: string,
      readValue: (member: MemberId) => number | readonly Sample[],
    ): void =>
      registry.observe("gauge", name, help, () =>
        this.#describedMember === undefined ? undefined : readValue(this.#describedMember),
      );
    registerMemberGauge("etcd_server_is_leader", "1 if the home member leads.", (member) =>
      toGaugeValue(tracker.leader?.member === member),
    );
    registerMemberGauge("etcd_server_is_learner", "1 if the home member is a learner.", (member) =>
      toGaugeValue(directory.isLearner(member)),
    );
    registerMemberGauge("etcd_server_id", "The home member's id, in hex.", (member) => [
      { labels: { server_id: member.toString(16) }, value: 1 },
    ]);
  }

  #registerWatches(): void {
    const { registry } = this;
    registry.observe(
      "gauge",
      "etcd_debugging_mvcc_watch_stream_total",
      "Open watch streams.",
      () => this.gateway.watch.streamCount,
    );
    registry.observe(
      "gauge",
      "etcd_debugging_mvcc_watcher_total",
      "Watchers on all watch streams. In a member also those of NATS clients at its fan-out.",
      () => {
        const { watcherCount, localFanout } = this.gateway.watch;
        const localFanoutReports = this.#statusReports.filter(
          ({ sender }) => sender === localFanout?.toString(16),
        );
        return watcherCount + countWatchers(countNatsWatchers(localFanoutReports));
      },
    );
    registry.observe("gauge", "quorate_nats_watchers", "Watchers of NATS clients in the whole cluster.", () =>
      countWatchers(countNatsWatchers(this.#statusReports)),
    );
    this.namedRegistry.observe(
      "gauge",
      "quorate_service_watchers",
      "Watchers of NATS clients in the whole cluster, with the label service.",
      () =>
        countNatsWatchers(this.#statusReports).map(({ name, watchers }) => ({
          labels: { service: name },
          value: watchers,
        })),
    );
    registry.observe(
      "gauge",
      "etcd_debugging_mvcc_slow_watcher_total",
      "Watchers whose clients don't read their events in time.",
      () => this.gateway.watch.lag.watchers,
    );
    registry.observe(
      "gauge",
      "quorate_watch_lag_revisions",
      "Revisions by which the slowest watch client is behind.",
      () => this.gateway.watch.lag.revisions,
    );
  }

  #registerBatches(): void {
    const { registry } = this;
    const { proposer, readers } = this.gateway;
    for (const [waitStage, histogram] of Object.entries(this.gateway.activity.waits))
      registry.registerHistogram(
        "quorate_gateway_wait_seconds",
        "Time that a request waited in the gateway's queue, and for a member's answer.",
        histogram,
        { step: waitStage },
      );
    for (const [type, durations] of Object.entries(this.gateway.activity.transactions))
      durations.register(registry, type);
    const batchSenders = Object.entries({ write: proposer, ...readers });
    const batchCounterSamples = (counterName: "batches" | "calls"): readonly Sample[] =>
      batchSenders.map(([kind, { counters }]) => ({ labels: { kind }, value: counters[counterName] }));
    registry.observe("counter", "quorate_gateway_batches_total", "Batches that were sent to members.", () =>
      batchCounterSamples("batches"),
    );
    registry.observe(
      "counter",
      "quorate_gateway_batched_calls_total",
      "Calls in the batches that were sent to members.",
      () => batchCounterSamples("calls"),
    );
    registry.observe(
      "gauge",
      "etcd_server_proposals_pending",
      "Writes that wait for an answer.",
      () => proposer.pending,
    );
    registry.observe(
      "counter",
      "etcd_server_proposals_failed_total",
      "Writes that got no answer.",
      () => proposer.counters.failed,
    );
  }
}
