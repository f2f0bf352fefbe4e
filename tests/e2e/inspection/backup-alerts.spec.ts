import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parse, stringify } from "yaml";

import { RELEASE, renderChart } from "../../packaging/deployment/chart/render-chart";
import { COMPOSE_DIRECTORY } from "../../packaging/deployment/compose-file";
import { run } from "../../harness/child-process";
import { temporaryDirectory } from "../../harness/temporary-directory";
import { describeWith } from "./scenario";

const ALERT = "QuorateBackupUnconfirmed";
const CAUSES: Readonly<Record<string, string>> = {
  "no-member": "No member answers the agent.",
  "no-leader": "No member that answers the agent has a leader.",
  chain: "The newest backup, or one that it depends on, can't be used.",
  target: "The agent can't use its target.",
};
const REASONS = Object.keys(CAUSES);

interface Agent {
  readonly isActive: boolean;
  /** The reason in each minute. Any other word means that there is none. */
  readonly reasons: readonly string[];
}

const during = (minutes: number, reason: string): string[] => Array.from({ length: minutes }, () => reason);
const active = (...reasons: string[][]): Agent => ({ isActive: true, reasons: reasons.flat() });
const standby: Agent = { isActive: false, reasons: during(10, "none") };
const withoutBroker: Agent = { isActive: false, reasons: during(10, "no-member") };

const chart = renderChart({
  tls: { insecure: true },
  serviceMonitor: { enabled: true },
  prometheusRule: { enabled: true },
}).find(({ kind }) => kind === "PrometheusRule")!;
const RULES = {
  Compose: readFileSync(join(COMPOSE_DIRECTORY, "observability/alerts.yaml"), "utf8"),
  "the chart": stringify(chart.spec, { lineWidth: 0 }),
};

function seriesOf({ isActive, reasons }: Agent, at: number): { series: string; values: string }[] {
  const labels = `instance="a${at}",namespace="${RELEASE.Namespace}",service="${chart.metadata.name}-backups-metrics"`;
  return [
    { series: `quorate_backup_active{${labels}}`, values: reasons.map(() => Number(isActive)).join(" ") },
    ...REASONS.map((reason) => ({
      series: `quorate_backup_unconfirmed{${labels},reason="${reason}"}`,
      values: reasons.map((each) => Number(each === reason)).join(" "),
    })),
  ];
}

/** Each case has the agents, and the reasons that fire in the last minute of the first agent. */
const CASES: [string, Agent[], string[]][] = [
  ...REASONS.map((reason): [string, Agent[], string[]] => [
    `fires for the reason ${reason} after five minutes`,
    [active(during(6, reason)), standby],
    [reason],
  ]),
  ["is quiet after four minutes", [active(during(5, "target"))], []],
  ["is quiet while backups are confirmed", [active(during(10, "none")), standby], []],
  ["is quiet beside a confirmed active agent", [withoutBroker, active(during(10, "none"))], []],
  [
    "is quiet if one of two active agents is confirmed",
    [active(during(10, "no-leader")), active(during(10, "none"))],
    [],
  ],
  ["fires for an agent without a broker if no agent is active", [withoutBroker, standby], ["no-member"]],
  [
    "doesn't wait anew when the reason changes",
    [active(during(3, "no-leader"), during(3, "no-member"))],
    ["no-leader"],
  ],
  ["ends as soon as backups are confirmed", [active(during(8, "chain"), during(1, "none"))], []],
  [
    "ends as soon as a standby agent has its broker again",
    [{ isActive: false, reasons: [...during(8, "no-member"), "none"] }],
    [],
  ],
];

describeWith(["promtool"], ALERT, () => {
  describe.each(Object.entries(RULES))("in the rules of %s", (_where, rules) => {
    it.each(CASES)("%s", async (_what, agents, firing) => {
      const { groups } = parse(rules) as {
        groups: { rules: { alert: string; labels: object; annotations: Record<string, string> }[] }[];
      };
      const rule = groups.flatMap((group) => group.rules).find(({ alert }) => alert === ALERT)!;
      expect(rule.labels).toMatchObject({ severity: "warning" });
      // promtool compares all annotations, so the rule keeps only those that must name the reason.
      const { runbook_url: _, ...annotations } = rule.annotations;
      const expected = firing.map((reason) => ({
        exp_labels: { ...rule.labels, reason },
        exp_annotations: {
          summary: `Backups are unconfirmed (${reason}), so a restore may lose writes.`,
          description: `${CAUSES[reason]} \`quorate backup status\` has the details.`,
        },
      }));
      const test = {
        input_series: agents.flatMap(seriesOf),
        interval: "1m",
        alert_rule_test: [
          { eval_time: `${agents[0]!.reasons.length - 1}m`, alertname: ALERT, exp_alerts: expected },
        ],
      };
      await using directory = await temporaryDirectory("alerts");
      const [rulesFile, testFile] = [join(directory.path, "rules.yaml"), join(directory.path, "test.yaml")];
      writeFileSync(
        rulesFile,
        stringify({ groups: [{ name: "backups", rules: [{ ...rule, annotations }] }] }),
      );
      writeFileSync(testFile, stringify({ rule_files: [rulesFile], tests: [test] }));
      const { exitCode, stdout, stderr } = await run("promtool", ["test", "rules", testFile], {
        timeoutMs: 60_000,
      });
      expect(`${exitCode} ${stdout}${stderr}`).toMatch(/^0 /);
    });
  });
});
