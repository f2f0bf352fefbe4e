// Gets a checkout ready for a command, a fresh clone too:   node prepare.mjs NEED...
//   tools      the packages of tests and checks; without it, only those that the programs need
//   broker     nats-server
//   programs   the bundled programs, without a check of types
//   build      the programs and all else that the compiler makes; includes `tools`
// After this script, package.json calls `env node`. The shell remembers where it found `node` before the
// checkout had its own.
import { engines } from "./engine.mjs";
import { ensureEverythingBuilt, ensureProgramsBuilt } from "./ensure-build.mjs";
import { ensureDependencies } from "./ensure-deps.mjs";
import { ensureNatsServer } from "./nats-server.mjs";

const needs = (name) => process.argv.includes(name, 2);

try {
  await ensureDependencies({ tools: needs("tools") || needs("build") });
  if (needs("broker")) await ensureNatsServer();
  if (needs("build")) await ensureEverythingBuilt();
  else if (needs("programs")) await ensureProgramsBuilt();
  // Compiles it if need be, which takes longer than a test may.
  if (needs("broker") && needs("build")) engines().engineFile();
} catch (error) {
  console.error(error.message);
  process.exit(1);
}
