// Runs the compiled benchmarks (`benchmarks/` of each project), one process each so that they do not disturb
// one another:   npm run bench:parts [-- WORD...]   runs those whose path contains one of the words.
import { spawnSync } from "node:child_process";
import { globSync } from "node:fs";
import { root } from "./projects.mjs";

const words = process.argv.slice(2);

const benchmarks = globSync("{libs,services}/*/benchmarks/*.bench.ts", { cwd: root })
  .filter((path) => words.length === 0 || words.some((word) => path.includes(word)))
  .sort();

if (benchmarks.length === 0) {
  console.error(
    words.length === 0 ? "There are no benchmarks." : `No benchmark's path contains ${words.join(" or ")}.`,
  );
  process.exit(1);
}
for (const path of benchmarks) {
  console.log(`\n== ${path}`);
  const args = [
    "--expose-gc",
    "--import=./infra/scripts/resolve-sources.mjs",
    `tests/dist/${path.replace(/ts$/, "js")}`,
  ];
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: "inherit" });
  if (status !== 0) process.exitCode = 1;
}
