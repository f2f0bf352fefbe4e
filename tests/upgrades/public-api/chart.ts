import { globSync } from "node:fs";
import { join } from "node:path";
import { runInNewContext } from "node:vm";
import ts from "typescript";

import { chartDirectory } from "../../packaging/deployment/chart/render-chart";
import { run } from "../../harness/child-process";
import { read } from "./release";

const CHART = "infra/helm/quorate";

interface Schema {
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly enum?: readonly unknown[];
}

/** The names of the chart's values in a workspace, and each choice of those that have a list. */
export function chartValuesOf(root: string): string[] {
  const namesIn = ({ properties = {}, enum: choices = [] }: Schema, path: string): string[] => [
    path,
    ...choices.map((choice) => `${path}=${JSON.stringify(choice)}`),
    ...Object.entries(properties).flatMap(([name, schema]) => namesIn(schema, `${path}.${name}`)),
  ];
  return namesIn(JSON.parse(read(root, `${CHART}/values.schema.json`)) as Schema, "Values");
}

/** The values that a release's own test of its chart rendered, each with its title. */
export function chartCasesOf(root: string): [string, unknown][] {
  // The directory of the spec differs between releases.
  const spec = read(root, globSync("tests/**/deployment/chart/chart.spec.ts", { cwd: root })[0]!);
  const parts = [/^const BACKUPS.*?^\] as const;/ms, /^function over\(.*?^\}/ms].map(
    (part) => part.exec(spec)![0],
  );
  return runInNewContext(ts.transpile(`${parts.join("\n")}\nCASES`)) as [string, unknown][];
}

/** Renders today's chart with `values` over the release's defaults, as `helm upgrade --reuse-values` does. */
export function render(root: string, values: unknown): ReturnType<typeof run> {
  const args = ["template", "store", chartDirectory, "-f", join(root, CHART, "values.yaml"), "-f", "-"];
  return run("helm", args, { input: JSON.stringify(values), timeoutMs: 30_000 });
}
