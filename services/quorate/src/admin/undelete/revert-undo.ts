import { rewriteCommandLine } from "../../terminal/rewrite-command-line";

/**
 * The flags that choose what an undo reads and writes. They would be wrong for the command that reverts it.
 */
const DROPPED_FLAGS = ["--as-of", "--plan", "--history", "--cluster-of", "--rerun", "--confirm"];

/**
 * Returns the command that reverts an undo: the same keys and the same connection, as of the revision before
 * its first write.
 *
 * @param args The arguments of the undo, without the program.
 */
export function revertUndoCommand(args: readonly string[], revision: number, isFromSnapshot = false): string {
  return rewriteCommandLine(
    args,
    [...DROPPED_FLAGS, ...(isFromSnapshot ? ["--from"] : [])],
    ["--as-of", `${revision}`, "--yes"],
  );
}
