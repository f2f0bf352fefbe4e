import { findProgram } from "../../harness/etcd-server";
import { repositoryRoot } from "../../harness/repository";
import { chartCasesOf, chartValuesOf, render } from "./chart";
import { examplesOf, failuresOf } from "./examples";
import { commandsOf, namesInReference } from "./names";
import { describeRelease } from "./release";
import { compareExports, mistakesIn } from "./types";

function expectAllKept(old: readonly string[], today: readonly string[]): void {
  expect(old.length).toBeGreaterThan(50);
  expect(old.filter((one) => !today.includes(one))).toEqual([]);
}

describeRelease((root) => {
  const examples = examplesOf(root);

  it("keeps its exported names and types", () => {
    const { compared, findings } = compareExports(root);
    expect(compared).toBeGreaterThan(100);
    expect([...new Set(findings)]).toEqual([]);
  });

  it("keeps its commands and their flags", async () => {
    expectAllKept(await commandsOf(root), await commandsOf(repositoryRoot));
  });

  it("keeps its options, subjects, routes and metrics", () => {
    expectAllKept(namesInReference(root), namesInReference(repositoryRoot));
  });

  it("keeps the values of its chart", () => {
    expectAllKept(chartValuesOf(root), chartValuesOf(repositoryRoot));
  });

  (findProgram("helm") ? it : it.skip).each(chartCasesOf(root))(
    "has values that render: %s",
    async (_title, values) => {
      const { stdout, stderr } = await render(root, values);
      expect(stderr).toBe("");
      expect(stdout).toContain("kind: StatefulSet");
    },
  );

  it("has examples that compile", () => {
    expect(examples.length).toBeGreaterThan(5);
    expect(mistakesIn(examples)).toEqual([]);
  });

  it("has examples that run", async () => {
    expect(await failuresOf(examples)).toEqual([]);
  }, 180_000);
});
