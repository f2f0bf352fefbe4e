import { lastTimeOf, type History, type Manifest } from "@quorate/backup";
import { textOf } from "@quorate/base";
import { table } from "../../output/output-format";
import { secondText } from "./point-notes";

/** A table by which a person can tell the histories of one name apart. It has no line break at its end. */
export function historyTable(histories: readonly History<Manifest>[]): string {
  const rows = histories.map((history) => [
    history.id,
    secondText(history.branch.since),
    secondText(lastTimeOf(history)),
    String(history.made.at(-1)!.revision),
    String(keysOf(history) ?? "-"),
    String(history.made.length),
    noteOn(history),
  ]);
  const head = ["HISTORY", "FIRST BACKUP", "LAST BACKUP", "REVISION", "KEYS", "BACKUPS", "NOTE"];
  return textOf(table(head, rows)).trimEnd();
}

/** The number of keys in its last full backup. Incremental ones don't count them. */
export function keysOf({ backups }: History<Manifest>): number | undefined {
  return backups.findLast(({ kind }) => kind === "full")?.keys;
}

function noteOn({ source, branch, isReplaced }: History<Manifest>): string[] {
  const begin = source && `continues revision ${source.revision} of ${source.history.id}`;
  return [
    branch.rollbacks > 0 ? "began with a rollback" : [],
    begin ?? [],
    isReplaced ? "replaced" : [],
  ].flat();
}
