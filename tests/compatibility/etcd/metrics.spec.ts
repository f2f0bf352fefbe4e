import { EtcdClient } from "../../harness/etcd-client";
import { EtcdServer } from "../../harness/etcd-server";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { whereEtcdIsInstalled } from "./etcd-installed";

/**
 * The metrics that etcd's own alerts and dashboard read, and those that kube-prometheus-stack's and
 * OpenShift's dashboards add. `active`: above 0 on each member once the cluster was used for a second.
 */
const read: Readonly<Record<string, "active" | "any">> = {
  etcd_server_has_leader: "active",
  etcd_server_is_leader: "any",
  etcd_server_is_learner: "any",
  etcd_server_id: "active",
  etcd_server_version: "active",
  etcd_cluster_version: "active",
  etcd_server_leader_changes_seen_total: "active",
  etcd_server_health_failures: "any",
  etcd_server_health_success: "any",
  etcd_server_heartbeat_send_failures_total: "any",
  etcd_server_proposals_committed_total: "active",
  etcd_server_proposals_applied_total: "active",
  etcd_server_proposals_pending: "any",
  etcd_server_proposals_failed_total: "any",
  etcd_server_quota_backend_bytes: "active",
  etcd_server_slow_apply_total: "any",
  etcd_server_slow_read_indexes_total: "any",
  etcd_server_read_indexes_failed_total: "any",
  etcd_disk_wal_fsync_duration_seconds: "active",
  etcd_disk_wal_write_bytes_total: "active",
  etcd_disk_backend_commit_duration_seconds: "active",
  etcd_mvcc_db_total_size_in_bytes: "active",
  etcd_mvcc_db_total_size_in_use_in_bytes: "active",
  etcd_mvcc_put_total: "active",
  etcd_mvcc_delete_total: "active",
  etcd_mvcc_txn_total: "active",
  etcd_mvcc_range_total: "any",
  etcd_debugging_mvcc_keys_total: "active",
  etcd_debugging_mvcc_current_revision: "active",
  etcd_debugging_mvcc_compact_revision: "any",
  etcd_debugging_mvcc_watcher_total: "active",
  etcd_debugging_mvcc_watch_stream_total: "active",
  etcd_debugging_lease_granted_total: "any",
  etcd_debugging_lease_revoked_total: "any",
  etcd_network_client_grpc_received_bytes_total: "active",
  etcd_network_client_grpc_sent_bytes_total: "active",
  grpc_server_started_total: "active",
  grpc_server_handled_total: "active",
  grpc_server_handling_seconds: "active",
  grpc_server_msg_received_total: "active",
  grpc_server_msg_sent_total: "active",
  process_cpu_seconds_total: "active",
  process_resident_memory_bytes: "active",
  process_start_time_seconds: "active",
  process_open_fds: "active",
  process_max_fds: "active",
};

/** Only where there are other members. */
const readOfPeers: typeof read = {
  etcd_network_peer_round_trip_time_seconds: "active",
  etcd_network_peer_sent_bytes_total: "active",
  etcd_network_peer_received_bytes_total: "active",
  etcd_network_active_peers: "active",
};

interface Family {
  readonly type: string;
  readonly labels: readonly string[];
  /** The sum of all values; for histograms the number of observations. */
  readonly value: number;
}

/** Reads Prometheus's text format. */
async function metricsOf(address: string): Promise<ReadonlyMap<string, Family>> {
  const { text } = await new HttpCaller(address).get("/metrics");
  const families = new Map<string, Family>();
  for (const [, name, type] of text.matchAll(/^# TYPE (\S+) (\S+)$/gm)) {
    const suffix = type === "histogram" ? "_count" : "";
    const samples = [...text.matchAll(new RegExp(`^${name}${suffix}(?:{(.*)})? (\\S+)$`, "gm"))];
    families.set(name!, {
      type: type!,
      labels: [...(samples[0]?.[1] ?? "").matchAll(/(\w+)="/g)].map(([, label]) => label!).sort(),
      value: samples.reduce((sum, [, , value]) => sum + Number(value), 0),
    });
  }
  return families;
}

/** Uses everything that the metrics count, and returns the watch stream, which stays open. */
async function use(address: string): Promise<EtcdWatch> {
  const client = new EtcdClient({ address });
  const watch = new EtcdWatch(address);
  const [key, value] = [Buffer.from("metrics/key"), Buffer.from("value")];
  const requestPut = { key, value };
  watch.create({ key });
  await watch.untilCreated();
  await client.txn({
    success: [{ requestPut }, { requestPut: { ...requestPut, key: Buffer.from("metrics/b") } }],
  });
  await client.deleteRange({ key });
  await client.put(requestPut);
  await client.range({ key });
  client.close();
  return watch;
}

whereEtcdIsInstalled("Metrics compared with etcd", () => {
  it("are there on members and in a development cluster, with etcd's types and labels", async () => {
    await using etcd = await EtcdServer.start(3, ["--metrics", "extensive"]);
    await using members = await MemberCluster.plan({ members: 2 });
    members.startInitialMembers();
    await using development = await QuorateCluster.start({ members: 1 });
    await members.leader();
    const addresses = members.initialMembers.map((name) => members.planOf(name).address);
    const all = [...addresses, development.address()];
    const watches = await Promise.all([etcd.address, ...all].map(use));
    // etcd shows the round trips to its other members only once it has probed them.
    const expected = await eventually(
      "etcd to show all metrics",
      { withinMs: 60_000, everyMs: 500 },
      async () => {
        const shown = await metricsOf(etcd.address);
        return Object.keys({ ...read, ...readOfPeers }).every((name) => shown.has(name)) ? shown : undefined;
      },
    );
    for (const address of all) {
      const wanted = Object.entries({ ...read, ...(addresses.includes(address) ? readOfPeers : {}) });
      await eventually("all metrics to have values", { withinMs: 10_000, everyMs: 500 }, async () => {
        const shown = await metricsOf(address);
        const missing = wanted.filter(([name, kind]) => {
          const value = shown.get(name)?.value;
          return value === undefined || (kind === "active" && value <= 0);
        });
        if (missing.length > 0) throw new Error(`missing or 0: ${missing.join(" ")}`);
        return true;
      });
      const shown = await metricsOf(address);
      const alike = wanted.map(([name]) => {
        const { type, labels } = shown.get(name)!;
        const theirs = expected.get(name);
        // A label more changes no query.
        return {
          name,
          type,
          labels: theirs === undefined ? labels : labels.filter((label) => theirs.labels.includes(label)),
        };
      });
      expect(alike).toEqual(
        wanted.map(([name]) => ({
          name,
          type: expected.get(name)?.type,
          labels: expected.get(name)?.labels,
        })),
      );
    }
    for (const watch of watches) watch.close();
  }, 120_000);
});
