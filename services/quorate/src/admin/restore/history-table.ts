import { lastTimeOf, type History, type Manifest } from "@quorate/backup";
import { textOf } from "@quorate/base";
import { table } from "../../output/output-format";
import { secondText } from "../../terminal/time-text";

/** A table by which a person can tell the histories of one name apart. It has no line break at its end. */
export function historyTable(histories: readonly History<Manifest>[]): string {
  const rows = histories.map((history) => [
    history.id,
    secondText(history.branch.since),
    secondText(lastTimeOf(history)),
    String(history.made.at(-1)!.revision),
    keysText(history),
    String(history.made.length),
    noteOn(history),
  ]);
  const head = ["HISTORY", "FIRST BACKUP", "LAST BACKUP", "REVISION", "KEYS", "BACKUPS", "NOTE"];
  return textOf(table(head, rows)).trimEnd();
}

/** Its last backup that knows the number of keys. An incremental one has it only in its blob `lineage`, if at all. */
export function lastCounted({
  backups,
}: History<Manifest>): { readonly keys: number; readonly revision: number } | undefined {
  const last = backups.findLast(({ kind, keyCount }) => kind === "full" || keyCount !== undefined);
  return last && { keys: last.keyCount ?? last.keys, revision: last.revision };
}

function keysText(history: History<Manifest>): string {
  const counted = lastCounted(history);
  if (counted === undefined) return "-";
  const isOld = counted.revision < history.made.at(-1)!.revision;
  return isOld ? `${counted.keys} at revision ${counted.revision}` : `${counted.keys}`;
}

function noteOn({ source, branch, isReplaced }: History<Manifest>): string[] {
  const begin = source && `continues revision ${source.revision} of ${source.history.id}`;
  return [
    branch.rollbacks > 0 ? "began with a rollback" : [],
    begin ?? [],
    isReplaced ? "replaced" : [],
  ].flat();
}
