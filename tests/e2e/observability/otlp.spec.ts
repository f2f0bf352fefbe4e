import { spawn } from "node:child_process";
import { TraceCollector } from "@quorate/testing";

import { isRunning, killAndWait } from "../../harness/child-process";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { MemberCluster } from "../../harness/member-cluster";
import { QuorateCluster } from "../../harness/quorate-cluster";
import { nodeExecutable, serviceMain } from "../../harness/repository";
import { temporaryDirectory } from "../../harness/temporary-directory";

const WITHIN = { withinMs: 30_000, everyMs: 500 };

function exportingTo({ url }: TraceCollector, intervalMs: number): Record<string, string> {
  return {
    OTEL_EXPORTER_OTLP_ENDPOINT: url,
    OTEL_METRICS_EXPORTER: "otlp",
    OTEL_LOGS_EXPORTER: "otlp",
    OTEL_METRIC_EXPORT_INTERVAL: `${intervalMs}`,
    OTEL_BSP_SCHEDULE_DELAY: "100",
  };
}

describe("metrics and logs over OTLP", () => {
  it("come from each of the four services, without a metrics port", async () => {
    await using collector = await TraceCollector.start();
    const environment = exportingTo(collector, 1000);
    await using cluster = await QuorateCluster.start({ members: 1, environment });
    await using backups = await temporaryDirectory("backups");
    await using owned = new AsyncDisposableStack();
    const agent = [
      serviceMain("quorate"),
      "backup-agent",
      ...cluster.serviceFlags,
      "--cluster",
      cluster.name,
      "--target",
      backups.path,
    ];
    owned.adopt(
      spawn(nodeExecutable, agent, { env: { ...process.env, ...environment }, stdio: "ignore" }),
      (child) => killAndWait(child),
    );
    for (const [service, metric] of Object.entries({
      "raft-node": "etcd_disk_wal_fsync_duration_seconds",
      "kv-gateway": "quorate_gateway_batches_total",
      "watch-fanout": "process_resident_memory_bytes",
      "backup-agent": "quorate_backup_runs_total",
    })) {
      const isOwn = ({ resource }: { resource: Record<string, unknown> }): boolean =>
        resource["service.name"] === `quorate-${service}`;
      await eventually(metric, WITHIN, () =>
        collector.metrics.filter(isOwn).some(({ name }) => name === metric),
      );
      const first = await eventually(`the log of ${service}`, WITHIN, () => collector.logs.find(isOwn));
      expect(first.body).toMatch(/^Quorate .* starts$/);
    }
    const record = await eventually("a backup", WITHIN, () =>
      collector.logs.find(({ body }) => body === "backed up"),
    );
    await eventually("the span of that record", WITHIN, () =>
      collector.spans.some(({ spanId }) => spanId === record.spanId),
    );

    const node = cluster.members[0]!;
    const pid = cluster.process(node).pid!;
    process.kill(pid, "SIGTERM");
    await eventually("the exit", WITHIN, () => !isRunning(pid));
    await eventually("the last line", WITHIN, () => collector.logs.some(({ body }) => body === "stopping"));
    expect(cluster.logOf(node)).not.toContain("has met a bug");
  }, 120_000);

  it("hold a member's whole log, and all of /metrics as it was at the stop", async () => {
    await using collector = await TraceCollector.start();
    await using members = await MemberCluster.plan({
      flags: ["--log-level", "debug"],
      members: 1,
      environment: exportingTo(collector, 3_600_000),
    });
    members.startInitialMembers();
    await members.leader();
    const { address } = members.planOf("m1");
    for (const key of ["YQ==", "Yg=="]) await new HttpCaller(address).post("/v3/kv/put", { key });
    const traceId = "a".repeat(32);
    await new HttpCaller(address).post(
      "/v3/kv/range",
      {},
      { traceparent: `00-${traceId}-${"b".repeat(16)}-01` },
    );
    const page = await (await fetch(`http://${address}/metrics`)).text();
    expect(await members.stop("m1")).toBe("SIGTERM");

    const { metrics, logs } = collector;
    const exported = new Set(metrics.map(({ name, type }) => `# TYPE ${name} ${type}`));
    expect(page.match(/^# TYPE .*/gm)!.filter((line) => !exported.has(line))).toEqual([]);
    const puts = metrics.filter(
      ({ name, attributes }) => name === "grpc_server_started_total" && attributes.grpc_method === "Put",
    );
    expect(puts).toMatchObject([
      {
        value: 2,
        resource: {
          "service.name": "quorate",
          "service.instance.id": expect.stringMatching(/^m1-[\da-f]{8}$/) as string,
        },
      },
    ]);
    expect(logs.filter((record) => record.traceId === traceId)).toMatchObject([{ body: "request failed" }]);
    const lines = members.logOf("m1").match(/^\{.*/gm)!;
    expect(logs.map(({ body }) => body)).toEqual(
      lines.map((line) => (JSON.parse(line) as { message: string }).message),
    );
  });
});
