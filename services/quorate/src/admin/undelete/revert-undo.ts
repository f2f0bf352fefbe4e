import { rewriteCommandLine } from "../../terminal/rewrite-command-line";

/**
 * The flags that choose what an undo reads and writes. After an undo, `quorate undelete` suggests a command
 * that reverts it. These flags would be wrong in that command, so they are left out.
 */
const FLAGS_DROPPED_FOR_REVERT = ["--as-of", "--plan", "--history", "--cluster-of", "--rerun", "--confirm"];

/**
 * Returns the command line that reverts an undo. The command has the same keys and connection flags, and goes
 * back to the revision before the undo's first write.
 *
 * @param args The arguments of the undo, without the program.
 */
export function revertUndoCommand(
  args: readonly string[],
  revisionBeforeUndo: number,
  isFromSnapshot = false,
): string {
  return rewriteCommandLine(
    args,
    [...FLAGS_DROPPED_FOR_REVERT, ...(isFromSnapshot ? ["--from"] : [])],
    ["--as-of", `${revisionBeforeUndo}`, "--yes"],
  );
}
