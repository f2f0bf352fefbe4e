import { existsSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";

/** The services that can run as separate processes. */
export const SERVICES = ["raft-node", "kv-gateway", "watch-fanout", "backup-agent"] as const;

export type Service = (typeof SERVICES)[number];

/**
 * Runs a service's stand-alone program in this process. Every package has that program with its threads. So
 * the command behaves exactly like the program, and needs no second copy of its code.
 */
export function runService(service: Service, flags: readonly string[]): void {
  const inImage = join(__dirname, `${service}.js`);
  const program = existsSync(inImage) ? inImage : join(__dirname, "../..", service, "dist/main.js");
  const { argv } = process;
  // The program reads its flags while it loads. A raft-node that heals later starts again with the original
  // arguments.
  process.argv = [process.execPath, program, ...flags];
  createRequire(__filename)(program);
  process.argv = argv;
}
