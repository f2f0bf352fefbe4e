import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parse } from "yaml";
import { repositoryRoot } from "../../harness/repository";
import { COMPOSE_DIRECTORY, readComposeFile } from "./compose-file";

interface Dashboard {
  readonly panels: readonly {
    readonly id: number;
    readonly title: string;
    readonly targets?: readonly { readonly expr: string }[];
  }[];
}
interface ScrapeConfig {
  readonly job_name: string;
  readonly dns_sd_configs?: readonly { readonly names: readonly string[]; readonly port: number }[];
}

const directory = join(COMPOSE_DIRECTORY, "observability");
const read = (name: string): string => readFileSync(join(directory, name), "utf8");
/** Words of PromQL, and labels used here. */
const OTHER_WORDS =
  /^(sum|topk|and|or|unless|on|label_replace|vector|time|clamp_max|max|max_over_time|min|by|rate|increase|histogram_quantile|up|le|job|instance|kind|service|method|server_id|alarm_type|grpc_\w+_?|service_name|span_name|\d+\w*)$/;

/** Names of metrics in a PromQL expression. */
function metricsOf(expression: string): string[] {
  const withoutLabels = expression.replace(/\{[^}]*\}|\[[^\]]*\]|"[^"]*"|\b(by|on) \([^)]*\)/g, "");
  const words = withoutLabels.match(/[A-Za-z_:][\w:]*/g) ?? [];
  return words.filter((word) => !OTHER_WORDS.test(word) || /^grpc_server_/.test(word));
}

const page = (path: string): string => readFileSync(join(repositoryRoot, path), "utf8");
/**
 * This page is generated from the metrics that the services register, and reference-pages.spec.ts keeps it
 * current.
 */
const shown = new Set(
  [...page("docs/reference/metrics.md").matchAll(/^\| `(\w+)`/gm)].map(([, name]) => name),
);

const dashboard = JSON.parse(read("grafana/quorate.json")) as Dashboard;
const traces = JSON.parse(read("grafana/traces.json")) as Dashboard;
const panels = [...dashboard.panels, ...traces.panels].flatMap(({ title, targets }) =>
  (targets ?? []).map(({ expr }) => ({ place: title, expr })),
);
const { groups } = parse(read("alerts.yaml")) as {
  groups: readonly {
    readonly rules: readonly {
      readonly alert: string;
      readonly expr: string;
      readonly annotations: Record<string, string>;
    }[];
  }[];
};
const alerts = groups.flatMap(({ rules }) => rules.map(({ alert, expr }) => ({ place: alert, expr })));

describe("what watches a cluster", () => {
  it.each([...panels, ...alerts])("uses existing metrics in $place", ({ expr }) => {
    const missing = metricsOf(expr).filter(
      (name) => !shown.has(name.replace(/_bucket$/, "")) && !/^traces_(calls|duration)_/.test(name),
    );
    expect(missing).toEqual([]);
  });

  it.each(groups.flatMap(({ rules }) => rules))(
    "links $alert to its section of the manual",
    ({ alert, annotations }) => {
      expect(annotations["runbook_url"]).toContain(`docs/troubleshooting/alerts.md#${alert.toLowerCase()}`);
      expect(page("docs/troubleshooting/alerts.md")).toContain(`\n## ${alert}\n`);
    },
  );

  // Each of the two directories must work when it is copied alone.
  it("has the same alerts in the chart", () => {
    expect(page("infra/helm/quorate/alerts.yaml")).toBe(read("alerts.yaml"));
  });

  it("has panels with unique ids", () => {
    const ids = dashboard.panels.map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
  });

  it("collects metrics from all members and gateways of both topologies", () => {
    const { scrape_configs: jobs } = parse(read("prometheus.yaml")) as {
      scrape_configs: readonly ScrapeConfig[];
    };
    const clients = ["stacked.yaml", "external.yaml"].flatMap((file) =>
      Object.entries(readComposeFile(file).services)
        .filter(([, { ports }]) => (ports ?? []).some((port) => port.endsWith(":2379")))
        .map(([name]) => name),
    );
    const [targets] = jobs.find((job) => job.job_name === "quorate")!.dns_sd_configs!;
    expect([...targets!.names].sort()).toEqual(clients.sort());
    expect(targets!.port).toBe(2379);
  });
});
