import { cpSync, mkdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { serializeHistory } from "../../consistency/checkers/history-file";
import type { RecordedRun } from "../../consistency/checkers/recorded-run";

/**
 * Keeps the evidence of a failed run: recorded calls, faults, logs and data directories. The directory is
 * `QUORATE_CHAOS`, or a temporary one.
 *
 * @returns The directory of this run.
 */
export function saveFailureEvidence(failure: {
  readonly cluster: { readonly dataDir: string };
  readonly run: RecordedRun | undefined;
  readonly journal: readonly string[];
  readonly problems: readonly string[];
  readonly command: string;
}): string {
  const { cluster, run, journal, problems, command } = failure;
  const parent = process.env["QUORATE_CHAOS"] ?? join(tmpdir(), "quorate-chaos");
  const directory = join(parent, new Date().toISOString().replaceAll(/[:.]/g, "-"));
  mkdirSync(directory, { recursive: true });
  cpSync(cluster.dataDir, join(directory, "cluster"), {
    recursive: true,
    // Sockets can't be copied.
    filter: (path) => !path.endsWith(".sock"),
    errorOnExist: false,
  });
  writeFileSync(join(directory, "journal.txt"), `${journal.join("\n")}\n`);
  const check =
    run === undefined
      ? ""
      : `node tests/dist/consistency/checkers/check-history.js ${directory}/history.jsonl\n`;
  writeFileSync(join(directory, "README.txt"), `${problems.join("\n")}\n\n${command}\n${check}`);
  if (run !== undefined) writeFileSync(join(directory, "history.jsonl"), serializeHistory(run));
  return directory;
}
