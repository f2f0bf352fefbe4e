/** The suggested `quorate undelete` commands that undo the shown changes. */
import type { Command } from "commander";
import { rewriteCommandLine } from "../../terminal/rewrite-command-line";
import { bytesToArg } from "../../terminal/arg-bytes";
import { SEPARATE_UNDO_KEYS_MAX, type ChangeReport, type UndoableKey } from "./change-report";
import type { ChangeSelection, SelectionFlags } from "./change-selection";

export interface UndoAdvice {
  readonly commands: readonly string[];
  /** True if the commands restore more keys than the user has selected. */
  readonly isWider: boolean;
}

/**
 * The options of `quorate changes` that aren't passed on to `quorate undelete`, which lacks them or gives
 * them another meaning.
 */
const OPTIONS_NOT_FOR_UNDELETE: ReadonlySet<string> = new Set([
  ...["since", "until", "kind", "name", "showSecrets", "showNoise", "writeOut"],
  ...["kubernetesNamespace", "prefix", "fromKey", "rangeEnd", "exact"],
]);

/**
 * Returns the commands that undo the shown changes. There are none if the changes only created keys, because
 * an undo never deletes a key.
 *
 * @param revisionBefore Returns the revision to restore in order to undo a change. `undefined` means the
 *   revision of the snapshot that `--from` names.
 */
export function undoAdvice(
  command: Command,
  selection: ChangeSelection,
  { undoableKeys }: Pick<ChangeReport, "undoableKeys">,
  revisionBefore: (change: UndoableKey) => number | undefined,
): UndoAdvice {
  const flags = command.opts<SelectionFlags>();
  const [key] = command.processedArgs as [Uint8Array | undefined];
  const [firstUndoableKey] = undoableKeys.values();
  const buildUndeleteCommand = (
    keyFlags: readonly string[],
    startKey: Uint8Array | undefined,
    change = firstUndoableKey!,
  ): string => {
    const asOfRevision = revisionBefore(change);
    const otherFlags = [
      ...(asOfRevision === undefined ? [] : ["--as-of", `${asOfRevision}`]),
      ...argsSharedWithUndelete(command),
    ];
    const keyArg = startKey === undefined ? [] : [bytesToArg(Buffer.from(startKey))];
    const args = keyArg[0]?.startsWith("-")
      ? [...keyFlags, ...otherFlags, "--", ...keyArg]
      : [...keyFlags, ...keyArg, ...otherFlags];
    return rewriteCommandLine(["undelete", ...args], [], []);
  };
  const adviceForSelectedKeys = (commands: readonly string[]): UndoAdvice => ({ commands, isWider: false });
  if (firstUndoableKey === undefined) return adviceForSelectedKeys([]);
  const isFilteredByKindOrName = (flags.kind ?? flags.name) !== undefined;
  const isWholeStore = key === undefined && flags.kubernetesNamespace === undefined;
  if ((isFilteredByKindOrName || isWholeStore) && undoableKeys.size <= SEPARATE_UNDO_KEYS_MAX)
    return adviceForSelectedKeys(
      [...undoableKeys.values()].map((undoableKey) => buildUndeleteCommand([], undoableKey.key, undoableKey)),
    );
  if (selection.builtInKind !== undefined && flags.name === undefined)
    return adviceForSelectedKeys([buildUndeleteCommand(["--prefix"], selection.parts[0]!.start)]);
  if (flags.kubernetesNamespace !== undefined)
    return {
      commands: [buildUndeleteCommand(["--kubernetes-namespace", flags.kubernetesNamespace], key)],
      isWider: isFilteredByKindOrName,
    };
  // No command is suggested here, because it would rewind the whole cluster, which is too drastic.
  if (isFilteredByKindOrName || key === undefined) return { commands: [], isWider: true };
  const rangeFlags = [
    ...(flags.prefix === true ? ["--prefix"] : []),
    ...(flags.fromKey === true ? ["--from-key"] : []),
    ...(flags.rangeEnd === undefined ? [] : ["--range-end", bytesToArg(Buffer.from(flags.rangeEnd))]),
  ];
  return adviceForSelectedKeys([buildUndeleteCommand(rangeFlags, key)]);
}

/** Returns the flags for the connection and the backups, as the user gave them. */
function argsSharedWithUndelete(command: Command): string[] {
  return command.options.flatMap((option) => {
    const name = option.attributeName();
    const value = command.getOptionValue(name) as string | number | boolean;
    if (OPTIONS_NOT_FOR_UNDELETE.has(name) || command.getOptionValueSource(name) !== "cli") return [];
    if (option.required) return [option.long!, `${value}`];
    return option.optional ? [`${option.long!}=${value}`] : [option.long!];
  });
}
