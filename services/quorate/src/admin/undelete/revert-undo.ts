import { rewriteCommandLine } from "../../terminal/rewrite-command-line";

/**
 * The flags that choose what an undo reads and writes. They are left out of the suggested command that
 * reverts the undo, where they would be wrong.
 */
const DROPPED_FLAGS = ["--as-of", "--plan", "--history", "--cluster-of", "--rerun", "--confirm"];

/**
 * Returns the command line that reverts an undo. The command has the same keys and connection flags, and goes
 * back to the revision before the undo's first write.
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
