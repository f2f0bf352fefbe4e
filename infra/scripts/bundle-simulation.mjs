// Bundles the simulation and its worker into one file each. Seeds then take about ten percent less processor
// time, with the same traces.
import { bundle } from "./bundle-programs.mjs";

const entryPoints = {
  "simulate.bundle": "tests/simulation/simulate.ts",
  "seed-worker.bundle": "tests/simulation/seed-worker.ts",
  "simulate-lives.bundle": "tests/simulation/lifecycle/simulate-lives.ts",
  "simulate-backups.bundle": "tests/simulation/backups/simulate-backups.ts",
};
await bundle(entryPoints, process.argv[2] ?? "tests/dist/simulation", { sourcemap: true });
