import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, openSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Readable } from "node:stream";

import { nodeExecutable, repositoryRoot } from "../harness/repository";
import { temporaryDirectory } from "../harness/temporary-directory";
import type { Cell, Plan } from "./table";

/**
 * Gives a program a network without a route out, and ends all its processes with it or with this process. The
 * shell stays the first process, because Node would not reap the brokers of killed members.
 */
const ISOLATED = [
  ...["--pdeathsig=KILL", "unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"],
  ...["bash", "-c", '"$@"; exit', "drill"],
];
const PROGRAM = [
  ...[nodeExecutable, "--import", join(repositoryRoot, "infra/scripts/resolve-sources.mjs")],
  join(repositoryRoot, "tests/dist/drill/isolated-run.js"),
];
/** Every wait in an event has a deadline. This one is for a run that hangs in spite of them. */
const EVENT_MAX_MS = 10 * 60_000;
const JOURNAL_TAIL_CHARS = 2000;

export interface RunOptions {
  readonly onCell: (cell: Cell) => void;
  /**
   * If set, the logs and data of runs without failures are kept too. It is called with each such
   * directory.
   */
  readonly onKept?: ((directory: string) => void) | undefined;
}

/**
 * Runs all events of a plan. If an event leaves the cluster or the application broken, or the next one needs
 * other machines, the remaining events get a new cluster and application.
 *
 * @returns The findings, and where the logs are.
 */
export async function runPlan(plan: Plan, options: RunOptions): Promise<string[]> {
  if (plan.events.length === 0) return [];
  const directory = await temporaryDirectory("drill");
  const journalPath = join(directory.path, "journal.log");
  const journal = openSync(journalPath, "a");
  const child = spawn("setpriv", [...ISOLATED, ...PROGRAM, directory.path, JSON.stringify(plan)], {
    stdio: ["ignore", journal, journal, "pipe"],
    env: {
      // The user's own QUORATE_*, ETCD* and OTEL_* variables would change the profile.
      PATH: process.env["PATH"],
      HOME: process.env["HOME"],
      TMPDIR: directory.path,
      NODE_COMPILE_CACHE: join(repositoryRoot, "node_modules/.cache/node-compile"),
    },
    timeout: plan.events.length * EVENT_MAX_MS,
    killSignal: "SIGKILL",
  });
  closeSync(journal);
  const findings: string[] = [];
  let eventsDone = 0;
  createInterface({ input: child.stdio[3] as Readable }).on("line", (line) => {
    const cell = JSON.parse(line) as Cell;
    eventsDone += 1;
    findings.push(...cell.findings.map((text) => `${cell.topology} ${cell.event}: ${text}`));
    options.onCell(cell);
  });
  await once(child, "close");
  if (child.exitCode !== 0) {
    const end = readFileSync(journalPath, "utf8").slice(-JOURNAL_TAIL_CHARS);
    findings.push(
      `${plan.topology} ${plan.events[eventsDone]}: the set-up failed or the application crashed:\n${end}`,
    );
    // A set-up that has failed would fail again for each further event.
    eventsDone = eventsDone === 0 ? plan.events.length : eventsDone + 1;
  }
  if (findings.length > 0) findings.push(`The logs and data are in ${directory.path}.`);
  else if (options.onKept === undefined) await directory[Symbol.asyncDispose]();
  else options.onKept(directory.path);
  return [...findings, ...(await runPlan({ ...plan, events: plan.events.slice(eventsDone) }, options))];
}
