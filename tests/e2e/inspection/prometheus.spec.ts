import { readFileSync, renameSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { QuorateClient } from "@quorate/client";

import { RELEASE, renderChart } from "../../packaging/deployment/chart/render-chart";
import { COMPOSE_DIRECTORY } from "../../packaging/deployment/compose-file";
import { run } from "../../harness/child-process";
import { release, stallSyncs } from "../../harness/disk-faults";
import { eventually } from "../../harness/eventually";
import { HttpCaller } from "../../harness/http-caller";
import { freePorts } from "../../harness/ports";
import { onLinuxAsRoot, smallFileSystem } from "../../harness/small-file-system";
import { describeWith, Scene } from "./scenario";

jest.setTimeout(180_000);

interface Alert {
  readonly labels: Readonly<Record<string, string>>;
  readonly annotations: Readonly<Record<string, string>>;
}

const ALERTS = join(COMPOSE_DIRECTORY, "observability/alerts.yaml");
const REPOSITORY = "https://example.com/quorate/";
const patience = { withinMs: 120_000, everyMs: 500 };

const chart = renderChart({
  tls: { insecure: true },
  serviceMonitor: { enabled: true },
  prometheusRule: { enabled: true },
});
const CHART_RULES = stringify(chart.find(({ kind }) => kind === "PrometheusRule")!.spec, { lineWidth: 0 });
/** The labels that the Prometheus operator gives to the targets of the chart's ServiceMonitor. */
const OF_THE_OPERATOR = {
  namespace: RELEASE.Namespace,
  service: chart.find(({ kind, spec }) => kind === "Service" && JSON.stringify(spec).includes('"metrics"'))!
    .metadata.name,
  endpoint: "metrics",
};

function suite(): void {
  const scene = new Scene();
  let prometheus: HttpCaller;
  let smallDisk: string;

  beforeAll(async () => {
    smallDisk = scene.owned.use(await smallFileSystem("200m")).path;
    await scene.start({ members: 3, expiring: "m2", dataDirs: { m3: join(smallDisk, "m3") } });
    await scene.lead("m1");
    const [web = "", agent = ""] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
    scene.launchAgent(
      "--listen-metrics-urls",
      `http://${agent}`,
      "--incremental-schedule",
      "*/3 * * * * *",
      "--late-after",
      "10",
    );
    const overNats = scene.owned.use(
      await QuorateClient.connect({
        servers: scene.cluster.planOf("m1").natsUrl,
        cluster: scene.cluster.name,
      }),
    );
    // The empty key is refused, so the panel of failures has something to show.
    scene.owned.use(
      scene.load(() => Promise.allSettled([scene.put("jobs/1"), scene.put(""), overNats.get("jobs/1")])),
    );

    // The rules are those that users get, without the minutes of waiting.
    const rules = {
      "alerts.yaml": readFileSync(ALERTS, "utf8"),
      "chart.yaml": CHART_RULES,
      "other-release.yaml": CHART_RULES.replaceAll(RELEASE.Name, "other"),
    };
    for (const [name, text] of Object.entries(rules))
      writeFileSync(
        join(scene.directory, name),
        text.replace(/^ +for: .*\n/gm, "").replaceAll("[5m]", "[15s]"),
      );
    const members = scene.cluster.initialMembers.map((instance) => ({
      targets: [scene.address(instance)],
      labels: { instance, ...OF_THE_OPERATOR },
    }));
    const config = {
      global: {
        scrape_interval: "2s",
        evaluation_interval: "1s",
        external_labels: { quorate_repository: REPOSITORY },
      },
      rule_files: Object.keys(rules),
      scrape_configs: [
        { job_name: "quorate", static_configs: members },
        { job_name: "inner", static_configs: [{ targets: [agent] }] },
      ],
    };
    writeFileSync(join(scene.directory, "prometheus.yaml"), JSON.stringify(config));
    scene.launch("prometheus", [
      "prometheus",
      `--config.file=${scene.directory}/prometheus.yaml`,
      `--storage.tsdb.path=${scene.directory}/series`,
      `--web.listen-address=${web}`,
    ]);
    prometheus = new HttpCaller(web);
  });
  afterAll(() => scene[Symbol.asyncDispose]());

  async function ask<T>(path: string): Promise<T> {
    return ((await prometheus.get(`/api/v1/${path}`)).json as { data: T }).data;
  }

  async function firing(alertname: string, wanted: Alert["labels"]): Promise<Alert | undefined> {
    const { alerts } = await ask<{ alerts: Alert[] }>("alerts");
    return alerts.find(({ labels }) =>
      Object.entries({ alertname, release: undefined, ...wanted }).every(
        ([name, value]) => labels[name] === value,
      ),
    );
  }

  /** Expects the alert to be quiet before `trouble`, and to fire after it. */
  async function raises(name: string, labels: Alert["labels"], trouble: () => unknown): Promise<void> {
    await eventually(`${name} to be quiet`, patience, async () => !(await firing(name, labels)));
    await trouble();
    const { annotations } = await eventually(name, patience, () => firing(name, labels));
    expect(annotations["runbook_url"]).toBe(
      `${REPOSITORY}docs/troubleshooting/alerts.md#${name.toLowerCase()}`,
    );
    expect(annotations["summary"]).not.toContain("error expanding");
  }

  it("accepts the rules as they are", async () => {
    expect(await run("promtool", ["check", "rules", ALERTS], { timeoutMs: 60_000 })).toMatchObject({
      exitCode: 0,
    });
  });

  it("has numbers for every query of the dashboard", async () => {
    const { panels } = JSON.parse(
      readFileSync(join(COMPOSE_DIRECTORY, "observability/grafana/quorate.json"), "utf8"),
    ) as {
      panels: { targets?: { expr: string }[] }[];
    };
    const queries = panels.flatMap(({ targets = [] }) => targets);
    expect(queries.length).toBeGreaterThan(25);
    for (const { expr } of queries)
      await eventually(expr, patience, async () => {
        const { result } = await ask<{ result: { value: [number, string] }[] }>(
          `query?query=${encodeURIComponent(expr)}`,
        );
        return result.some(({ value }) => Number.isFinite(Number(value[1])));
      });
  });

  it("warns of a certificate that ends tomorrow", async () => {
    const { labels } = await eventually("the alert", patience, () => firing("QuorateCertificateExpires", {}));
    expect(labels).toMatchObject({ instance: "m2", flag: "--cert-file" });
  });

  it("warns of a quota that is used up", async () => {
    await raises("QuorateQuotaNearlyUsed", { resource: "keys" }, () =>
      scene.quorate("quota", "set", "jobs/", "--keys", "1"),
    );
  });

  it("warns of a dead job, and of one that is long overdue", async () => {
    const id = "0000000000000001-a";
    await raises("QuorateQueueHasDeadJobs", {}, () => scene.quorate("put", `mails/dead/${id}`, "x"));
    await raises("QuorateQueueWaits", {}, () =>
      scene.quorate("put", `mails/delayed/0000000000000001/${id}`, "x"),
    );
  });

  it("warns of a slow disk", async () => {
    await raises("QuorateDiskSlow", { instance: "m2" }, () => stallSyncs(scene.diskOf("m2"), { eachMs: 80 }));
    release(scene.diskOf("m2"));
    expect(await firing("QuorateDiskSlow", { instance: "m3" })).toBeUndefined();
  });

  it("warns of a full disk", async () => {
    const { bavail, bsize } = statfsSync(smallDisk);
    const filler = join(smallDisk, "filler");
    await raises("QuorateDiskFull", { instance: "m3" }, () =>
      writeFileSync(filler, Buffer.alloc(bavail * bsize - 2 ** 23)),
    );
    rmSync(filler);
  });

  it("warns of a stale backup and of a killed follower", async () => {
    const backups = join(scene.directory, "backups");
    await Promise.all([
      raises("QuorateMemberDown", { member: "m3" }, () => scene.cluster.kill("m3")),
      raises("QuorateBackupLate", {}, async () => {
        // A file takes the place of the directory. The agent may make the directory again in between.
        await eventually("the store to be unusable", patience, () => {
          renameSync(backups, `${backups}-${performance.now()}`);
          writeFileSync(backups, "");
          return true;
        });
      }),
    ]);
    expect(await firing("QuorateGatewayDown", { instance: "m3" })).toBeDefined();
  });

  it("warns of that follower by the rules of its Helm release, and of no other", async () => {
    for (const name of ["QuorateMemberDown", "QuorateGatewayDown"])
      await eventually(name, patience, () =>
        firing(name, { release: RELEASE.Name, namespace: RELEASE.Namespace }),
      );
    const { alerts } = await ask<{ alerts: Alert[] }>("alerts");
    // The other release has no pods at all.
    expect(alerts.filter(({ labels }) => labels["release"] === "other")).toMatchObject([
      { labels: { alertname: "QuorateWithoutLeader" } },
    ]);
  });
}

onLinuxAsRoot("dashboards and alerts", () => describeWith(["prometheus", "promtool"], "Prometheus", suite));
