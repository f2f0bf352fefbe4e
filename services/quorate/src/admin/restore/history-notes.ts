import type { History, Manifest } from "@quorate/backup";
import { historyTable, lastCounted } from "./history-table";

/**
 * Says which of several histories is read, and lists them if the choice isn't obvious.
 *
 * @param isDefault Nobody has chosen it.
 */
export function historyNotes(
  histories: readonly History<Manifest>[],
  chosen: History<Manifest>,
  isDefault: boolean,
): string[] {
  if (histories.length === 1) return [];
  const replaced = chosen.isReplaced ? ", which a later one has replaced" : "";
  const which = `The target has ${histories.length} histories of this name. Reading ${chosen.id}${replaced}.`;
  if (!isDefault) return [which];
  const others = unrelatedTo(chosen, histories);
  const how = "To take another one, give --history.";
  if (others.length === 0)
    return [...(chosen.isReplaced ? [historyTable(histories)] : []), `${which} ${how}`];
  const hint = mayBeEmptied(chosen, histories)
    ? " It has fewer keys than another one, so its member may have started on an empty disk."
    : "";
  return [historyTable(histories), `Warning: some of these histories are unrelated. ${which}${hint} ${how}`];
}

/** Whether an unrelated history has more keys, as it has after the members have started on empty disks. */
export function mayBeEmptied(chosen: History<Manifest>, histories: readonly History<Manifest>[]): boolean {
  const keysOf = (history: History<Manifest>): number => lastCounted(history)?.keys ?? 0;
  return unrelatedTo(chosen, histories).some((other) => keysOf(other) > keysOf(chosen));
}

function unrelatedTo(
  chosen: History<Manifest>,
  histories: readonly History<Manifest>[],
): History<Manifest>[] {
  return histories.filter(
    (other) => other !== chosen && !chosen.predecessors.has(other) && !other.predecessors.has(chosen),
  );
}
