// Makes the programs and the client library from their sources:   node build.mjs [--compile]
// With `--compile` the compiler runs first, which checks the types and makes the libraries and the tests' own
// programs.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import "./generate-protos.mjs";
import { bundleAll } from "./bundle-programs.mjs";
import { root } from "./projects.mjs";

if (process.argv.includes("--compile")) {
  await import("./generate-references.mjs");
  // TypeScript 7 is several times faster. ESLint and some scripts need the API of TypeScript 6, which keeps
  // the name `typescript`.
  const tsc = [
    join(root, "node_modules/typescript-native/bin/tsc"),
    "-b",
    join(root, "infra/tsconfig.build.json"),
  ];
  if (spawnSync(process.execPath, tsc, { stdio: "inherit" }).status !== 0) process.exit(1);
}
// The bundles come last, because they replace what the compiler writes for each `main.ts`.
await bundleAll();
