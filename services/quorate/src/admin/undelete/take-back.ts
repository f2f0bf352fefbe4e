import { repeatedCommand } from "../../terminal/repeated-command";

/** They choose what an undo reads and writes, and would be wrong for its reversal. */
const DROPPED = ["--as-of", "--plan", "--history", "--cluster-of", "--rerun", "--confirm"];

/**
 * Returns the command that takes an undo back: the same keys and the same connection, as of the revision before its first write.
 *
 * @param words The arguments of the undo, without the program.
 */
export function takeBackCommand(words: readonly string[], revision: number, isFromSnapshot = false): string {
  return repeatedCommand(
    words,
    [...DROPPED, ...(isFromSnapshot ? ["--from"] : [])],
    ["--as-of", `${revision}`, "--yes"],
  );
}
