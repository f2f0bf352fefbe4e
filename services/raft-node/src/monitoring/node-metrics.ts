import type { WitnessFacts } from "@quorate/inspection";
import type { KeptWrites, OtherCluster } from "@quorate/lifecycle";
import type { MemberId } from "@quorate/raft";
import type { MetricRegistry, Sample } from "@quorate/telemetry";
import type { PeerCounts } from "../meters/peer-traffic";
import type { SiteRequestHandler } from "../sites/site-request-handler";
import type { DiskSpace } from "./disk-space";
import type { WaitHistograms } from "../meters/request-waits";
import type { NodeCounts } from "../raft-node";
import type { RoundTripProber } from "./round-trip-prober";
import type { AppliedCount, ThreadMeters } from "../meters/thread-meters";

export interface NodeMetricsDependencies {
  readonly disk: Pick<DiskSpace, "last">;
  readonly meters: ThreadMeters;
  readonly counts: () => NodeCounts;
  readonly standbys: () => SiteRequestHandler["standbys"];
  /** Returns the state of the cluster's witness, or `undefined` if there is none. */
  readonly witness: () => WitnessFacts | undefined;
  /** Returns the writes that exist only in this member's quarantined data directories. */
  readonly quarantinedWrites: () => readonly KeptWrites[];
  /**
   * Returns the state of disaster recovery. During quorum loss, `command` is the command line that recovers
   * the cluster.
   */
  readonly recovery: () => { readonly command: string | undefined; readonly missingVoters: number } & Pick<
    OtherCluster,
    "split"
  >;
  readonly peerProber: RoundTripProber;
  /** The histograms of the time that requests wait in each step. */
  readonly waits: WaitHistograms;
}

/**
 * Registers the metrics that only a member itself can measure, with etcd's names. Gateways fetch these
 * metrics as text, and expose them beside their own metrics.
 */
export function registerNodeMetrics(
  registry: MetricRegistry,
  { memberId }: { readonly memberId: MemberId },
  {
    meters,
    counts,
    standbys,
    witness,
    quarantinedWrites,
    recovery,
    peerProber,
    waits: waitHistograms,
    disk,
  }: NodeMetricsDependencies,
): void {
  for (const [step, histogram] of Object.entries(waitHistograms))
    registry.registerHistogram(
      "quorate_member_wait_seconds",
      "Time that a batch of requests waited in each step.",
      histogram,
      { step },
    );
  registry.observe(
    "gauge",
    "quorate_disk_free_bytes",
    "Free space on the disk of the data directory.",
    () => disk.last?.freeBytes,
  );
  registry.observe(
    "gauge",
    "quorate_disk_size_bytes",
    "Size of the disk of the data directory.",
    () => disk.last?.sizeBytes,
  );
  registry.registerHistogram(
    "etcd_disk_wal_fsync_duration_seconds",
    "Time to write and fsync a batch of log entries.",
    meters.syncSeconds,
  );
  registry.observe(
    "gauge",
    "etcd_disk_wal_write_bytes_total",
    "Bytes of the entries written to the log.",
    () => {
      return meters.logBytes;
    },
  );
  registry.registerHistogram(
    "etcd_disk_backend_commit_duration_seconds",
    "Time to write a batch of changes to the database. Some batches are synced.",
    meters.commitSeconds,
  );
  const registerApplyCounter = (name: string, counterName: AppliedCount, help: string): void =>
    registry.observe("counter", name, help, () => meters.count(counterName));
  registerApplyCounter("etcd_mvcc_put_total", "puts", "Keys that were put.");
  registerApplyCounter("etcd_mvcc_delete_total", "deletes", "Keys that were deleted.");
  registerApplyCounter("etcd_mvcc_txn_total", "transactions", "Transactions that were applied.");
  registerApplyCounter("etcd_debugging_lease_granted_total", "leasesGranted", "Leases that were granted.");
  registerApplyCounter(
    "etcd_debugging_lease_revoked_total",
    "leasesEnded",
    "Leases that were revoked or have expired.",
  );
  registerApplyCounter(
    "etcd_server_slow_apply_total",
    "slowBatches",
    "Batches of entries that took more than 100 ms to apply.",
  );
  registry.observe("gauge", "etcd_debugging_mvcc_keys_total", "Number of keys.", () => {
    const keyCount = meters.count("keys");
    // -1 means that the scan after the start is still counting the keys.
    return keyCount < 0 ? undefined : keyCount;
  });
  registry.observe(
    "counter",
    "etcd_mvcc_range_total",
    "Reads that gateways asked for, most of them ranges.",
    () => {
      return counts().reads;
    },
  );
  registry.observe(
    "counter",
    "etcd_server_slow_read_indexes_total",
    "Batches of reads that waited more than 500 ms for a majority.",
    () => counts().slow,
  );
  registry.observe(
    "counter",
    "etcd_server_read_indexes_failed_total",
    "Batches of reads that no majority confirmed.",
    () => counts().failed,
  );
  registry.observe(
    "counter",
    "etcd_server_heartbeat_send_failures_total",
    "Heartbeats that the leader could not send.",
    () => counts().traffic.heartbeatFailures,
  );

  const createPeerSampler =
    (label: "To" | "From", selectCount: (counts: PeerCounts) => number) => (): readonly Sample[] =>
      [...counts().traffic.peers].map(([peer, peerCounts]) => ({
        labels: { [label]: peer.toString(16) },
        value: selectCount(peerCounts),
      }));
  registry.observe(
    "counter",
    "etcd_network_peer_sent_bytes_total",
    "Bytes of the messages to another member.",
    createPeerSampler("To", ({ sentBytes }) => sentBytes),
  );
  registry.observe(
    "counter",
    "etcd_network_peer_received_bytes_total",
    "Bytes of the messages from another member.",
    createPeerSampler("From", ({ receivedBytes }) => receivedBytes),
  );
  registry.observe(
    "counter",
    "etcd_network_peer_sent_failures_total",
    "Messages that did not reach another member, and probes that it did not answer.",
    () =>
      createPeerSampler("To", ({ failures }) => failures)().map(({ labels, value }) => ({
        labels: labels!,
        value: value + peerProber.failuresTo(labels!["To"]!),
      })),
  );
  registry.observe(
    "gauge",
    "quorate_network_direct_peers",
    "1 for each other member to which messages go without a broker.",
    () => counts().directPeers.map((peer) => ({ labels: { To: peer.toString(16) }, value: 1 })),
  );
  registry.observe("gauge", "etcd_network_active_peers", "1 for each other member that answers.", () =>
    peerProber.responsiveIds.map((peer) => ({
      labels: { Local: memberId.toString(16), Remote: peer },
      value: 1,
    })),
  );
  registry.observe(
    "gauge",
    "quorate_peer_up",
    "1 for each other member that answers, 0 for one that doesn't.",
    () =>
      peerProber.members.map(({ id, name, isResponsive }) => ({
        labels: { To: id, member: name },
        value: Number(isResponsive),
      })),
  );
  const createStandbyLagSampler = (unit: "seconds" | "revisions") => (): readonly Sample[] =>
    Object.entries(standbys()).map(([id, { name, lag }]) => ({
      labels: { To: id, member: name },
      value: lag?.[unit] ?? Infinity,
    }));
  registry.observe(
    "gauge",
    "quorate_standby_lag_seconds",
    "Replication lag: age of the oldest write that a standby has not stored. Only the leader has it. Infinite while it is unknown.",
    createStandbyLagSampler("seconds"),
  );
  registry.observe(
    "gauge",
    "quorate_standby_lag_revisions",
    "Revisions that a standby has not stored. Only the leader has it. Infinite while it is unknown.",
    createStandbyLagSampler("revisions"),
  );
  const createWitnessGauge = (predicate: (status: WitnessFacts) => boolean) => (): number | undefined => {
    const status = witness();
    return status === undefined || status.state === "idle" ? undefined : Number(predicate(status));
  };
  registry.observe(
    "gauge",
    "quorate_witness_claimed",
    "1 in degraded mode: half of the voters serve alone, so that new writes may be only on their disks. Only with a witness.",
    createWitnessGauge(({ state }) => state === "claimed"),
  );
  registry.observe(
    "gauge",
    "quorate_witness_available",
    "1 if the voters can read and write their object of the witness. Only with a witness.",
    createWitnessGauge(
      ({ state, failure }) => failure === undefined && ["open", "changing", "claimed"].includes(state),
    ),
  );
  registry.observe(
    "gauge",
    "quorate_writes_quarantined",
    "1 while this member has quarantined acknowledged writes that the cluster has lost, other than by a recovery or a failover.",
    () => Number(quarantinedWrites().some(({ isUnconfirmed }) => isUnconfirmed)),
  );
  registry.observe(
    "gauge",
    "quorate_quorum_lost",
    "1 during quorum loss: this member has been without a leader for more than 10 s. `command` recovers the cluster on this member's machine.",
    (): Sample[] => {
      const { command } = recovery();
      return command === undefined ? [] : [{ labels: { command }, value: 1 }];
    },
  );
  registry.observe(
    "gauge",
    "quorate_split_brain",
    "1 during a split brain: a recovered cluster and the one that it has replaced each have writes that the other lacks.",
    () => Number(["held", "serving"].includes(recovery().split ?? "")),
  );
  registry.observe(
    "gauge",
    "quorate_voters_missing",
    "At the member that `quorate recover` has recovered: how many of the former number of voters are not back yet.",
    () => recovery().missingVoters,
  );
  peerProber.registerIn(registry);
}
