import type { History, Manifest } from "@quorate/backup";
import { hexId } from "@quorate/base";
import { historyTable, keysOf } from "./history-table";

/**
 * Says which of several histories is read, and lists them if any is unrelated to it.
 *
 * @param isDefault Nobody has chosen it.
 */
export function historyNotes(
  histories: readonly History<Manifest>[],
  chosen: History<Manifest>,
  isDefault: boolean,
): string[] {
  if (histories.length === 1) return [];
  const clusters = new Set(histories.map(({ lineage }) => `${lineage.clusterId} ${lineage.mark}`)).size;
  const what =
    clusters > 1
      ? `There are backups of ${clusters} clusters of this name. This is the one with the id ${hexId(chosen.lineage.clusterId)}.`
      : "The cluster was rolled back to an earlier copy of its data, so there are backups of several histories.";
  const which = `${what} Its history is ${chosen.id}.`;
  if (!isDefault) return [which];
  const unrelated = histories.filter(
    (other) => other !== chosen && !chosen.predecessors.has(other) && !other.predecessors.has(chosen),
  );
  const how = `${which} To take another one, give --history.`;
  if (unrelated.length === 0) return [how];
  const isEmpty = keysOf(chosen) === 0 && unrelated.some((other) => (keysOf(other) ?? 0) > 0);
  const hint = isEmpty
    ? " This one began without keys, so its member may have started on an empty disk."
    : "";
  return [historyTable(histories), `Warning: the target has unrelated histories.${hint} ${how}`];
}
