import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

const tests = join(__dirname, "..");

// Jest finds only specs, so such a file would run nowhere.
it("each file of tests that share a cluster is imported by the spec of its directory", () => {
  const imported = globSync("*/*/shared-cluster.spec.ts", { cwd: tests }).flatMap((spec) =>
    Array.from(readFileSync(join(tests, spec), "utf8").matchAll(/^import "(.+)";$/gm), ([, name]) =>
      join(spec, "..", `${name}.ts`),
    ),
  );
  expect(imported).not.toEqual([]);
  expect(globSync("*/**/*.shared.ts", { cwd: tests, exclude: ["dist", "node_modules"] }).sort()).toEqual(
    imported.sort(),
  );
});
