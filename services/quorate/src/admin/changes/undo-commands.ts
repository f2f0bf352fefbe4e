/** Builds the `quorate undelete` commands that undo the shown changes. */
import type { Command } from "commander";
import { rewriteCommandLine } from "../../terminal/rewrite-command-line";
import { bytesToArg } from "../../terminal/arg-bytes";
import { SINGLE_KEYS_MAX, type ChangeReport, type UndoableKey } from "./change-report";
import type { ChangeSelection, SelectionFlags } from "./change-selection";

export interface UndoAdvice {
  readonly commands: readonly string[];
  /** True if the commands restore more keys than the user has selected. */
  readonly isWider: boolean;
}

/** The options of `changes` that `undelete` lacks, or that mean something else there. */
const UNSHARED_OPTIONS: ReadonlySet<string> = new Set([
  ...["since", "until", "kind", "name", "showSecrets", "showNoise", "writeOut"],
  ...["kubernetesNamespace", "prefix", "fromKey", "rangeEnd", "exact"],
]);

/**
 * Returns the commands that undo the shown changes. There are none if only keys were created, because an undo
 * never deletes a key.
 *
 * @param asOfBefore Returns the revision to go back to for a change, or `undefined` for that of the snapshot
 *   in `--from`.
 */
export function undoAdvice(
  command: Command,
  selection: ChangeSelection,
  { undoableKeys }: Pick<ChangeReport, "undoableKeys">,
  asOfBefore: (change: UndoableKey) => number | undefined,
): UndoAdvice {
  const flags = command.opts<SelectionFlags>();
  const [key] = command.processedArgs as [Uint8Array | undefined];
  const [first] = undoableKeys.values();
  const commandFor = (
    keyFlags: readonly string[],
    start: Uint8Array | undefined,
    change = first!,
  ): string => {
    const asOf = asOfBefore(change);
    const otherFlags = [...(asOf === undefined ? [] : ["--as-of", `${asOf}`]), ...sharedArgs(command)];
    const keyArg = start === undefined ? [] : [bytesToArg(Buffer.from(start))];
    const args = keyArg[0]?.startsWith("-")
      ? [...keyFlags, ...otherFlags, "--", ...keyArg]
      : [...keyFlags, ...keyArg, ...otherFlags];
    return rewriteCommandLine(["undelete", ...args], [], []);
  };
  const exact = (commands: readonly string[]): UndoAdvice => ({ commands, isWider: false });
  if (first === undefined) return exact([]);
  const isFiltered = (flags.kind ?? flags.name) !== undefined;
  const isWholeStore = key === undefined && flags.kubernetesNamespace === undefined;
  if ((isFiltered || isWholeStore) && undoableKeys.size <= SINGLE_KEYS_MAX)
    return exact([...undoableKeys.values()].map((undoable) => commandFor([], undoable.key, undoable)));
  if (selection.builtInKind !== undefined && flags.name === undefined)
    return exact([commandFor(["--prefix"], selection.parts[0]!.start)]);
  if (flags.kubernetesNamespace !== undefined)
    return {
      commands: [commandFor(["--kubernetes-namespace", flags.kubernetesNamespace], key)],
      isWider: isFiltered,
    };
  // Rewinding a whole cluster is too drastic to suggest.
  if (isFiltered || key === undefined) return { commands: [], isWider: true };
  const rangeFlags = [
    ...(flags.prefix === true ? ["--prefix"] : []),
    ...(flags.fromKey === true ? ["--from-key"] : []),
    ...(flags.rangeEnd === undefined ? [] : ["--range-end", bytesToArg(Buffer.from(flags.rangeEnd))]),
  ];
  return exact([commandFor(rangeFlags, key)]);
}

/** Returns the flags for the connection and the backups, as the user gave them. */
function sharedArgs(command: Command): string[] {
  return command.options.flatMap((option) => {
    const name = option.attributeName();
    const value = command.getOptionValue(name) as string | number | boolean;
    if (UNSHARED_OPTIONS.has(name) || command.getOptionValueSource(name) !== "cli") return [];
    if (option.required) return [option.long!, `${value}`];
    return option.optional ? [`${option.long!}=${value}`] : [option.long!];
  });
}
