import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

/** The services that can run as separate processes. */
export const SERVICES = ["raft-node", "kv-gateway", "watch-fanout", "backup-agent"] as const;

export type Service = (typeof SERVICES)[number];

/**
 * Runs the standalone program of a service in this process. Every distribution of Quorate already contains
 * that program and its worker scripts. So the subcommand behaves exactly like the standalone program, and
 * needs no second copy of its code.
 */
export function runService(service: Service, flags: readonly string[]): void {
  const pathInContainerImage = join(__dirname, `${service}.js`);
  const programPath = existsSync(pathInContainerImage)
    ? pathInContainerImage
    : join(__dirname, "../..", service, "dist/main.js");
  const { argv } = process;
  // The program reads `process.argv` while it loads, so replace the arguments only for that time. They are
  // restored afterwards, because a raft-node that heals itself restarts with the original arguments.
  process.argv = [process.execPath, programPath, ...flags];
  createRequire(__filename)(programPath);
  process.argv = argv;
}
