import { basename } from "node:path";

import { findProgram } from "../harness/etcd-server";
import { repositoryRoot } from "../harness/repository";
import { chartCasesOf, chartValuesOf, render } from "./chart";
import { declareTests, isNew, publicSpecs } from "./client-tests";
import { examplesOf, failuresOf } from "./examples";
import { commandsOf, namesInReference } from "./names";
import { breaks, describeReleases } from "./releases";
import { compareExports, mistakesIn } from "./types";

let commandsOfToday: Promise<string[]> | undefined;

describeReleases((release) => {
  const { name, root } = release;
  const specs = publicSpecs(release);
  const newSpecs = specs.filter(isNew);
  const { examples, found } = examplesOf(release);

  function expectAllKept(old: readonly string[], today: readonly string[]): void {
    expect(old.length).toBeGreaterThan(50);
    expect(
      breaks(
        release,
        old.filter((one) => !today.includes(one)).map((one) => `${one} is gone`),
      ),
    ).toEqual([]);
  }

  it("keeps its exported names and types", () => {
    const { compared, findings } = compareExports(root);
    expect(compared).toBeGreaterThan(100);
    expect(breaks(release, findings)).toEqual([]);
  });

  it("keeps its commands and their flags", async () => {
    expectAllKept(await commandsOf(root), await (commandsOfToday ??= commandsOf(repositoryRoot)));
  });

  // The first release has no reference. The reference of the second has all its names.
  if (name !== "c5cd3175")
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

  it("has examples and tests of the client that compile", () => {
    expect(specs).not.toEqual([]);
    expect(breaks(release, mistakesIn([...examples, ...newSpecs]))).toEqual([]);
  });

  it("has examples that run", async () => {
    expect(found).toBeGreaterThan(0);
    expect(breaks(release, await failuresOf(examples))).toEqual([]);
  }, 180_000);

  for (const spec of newSpecs) describe(basename(spec), () => declareTests(release, spec));
});
