import type { KeyHistory } from "@quorate/client";
import type { Command } from "commander";
import { usageError } from "../terminal/command-error";
import { argToBytes } from "../terminal/arg-bytes";
import { type OutputFlags, clusterCommand } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { addDifferenceOptions, differencesJson, type DifferenceFlags } from "../output/differences";
import { keyValueFields } from "../output/kv-fields";
import { keyValueJson } from "../output/kv-json";
import {
  fieldLines,
  jsonLine,
  parseOutputFormat,
  table,
  textLine,
  withoutZeros,
  type OutputFormat,
} from "../output/output-format";
import { periodText, timeCell, timeJson } from "../output/revision-times";
import { addHexOption, resultEscaper, wantsHex, type HexFlags } from "../output/simple-text";
import { parseWholeNumber } from "../terminal/whole-number";
import { versionViews, type VersionView } from "./version-views";

interface HistoryFlags extends OutputFlags, HexFlags, DifferenceFlags {
  readonly full?: boolean;
  readonly limit?: string;
}

export function historyCommand(): Command {
  return addDifferenceOptions(addHexOption(clusterCommand("history")))
    .description(
      "print the versions of a key that are still kept, newest first, with their times and differences",
    )
    .argument("<key>", "", argToBytes)
    .option("--limit <count>", "largest number of versions (1000)")
    .option("--full", "print each whole value, in place of the differences; a Kubernetes object as YAML")
    .action(async (key: Uint8Array, flags: HistoryFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const limit = flags.limit === undefined ? undefined : parseWholeNumber("--limit", flags.limit);
      if (limit === 0) throw usageError("--limit must be at least 1.");
      const history = await withClient(flags, (client) => client.history(key, { times: true, limit }));
      // Scripts parse the simple format, so its lines must keep a stable form when standard output isn't a
      // terminal.
      const isForScript = format === "simple" && !process.stdout.isTTY;
      const unescapedViews = versionViews(history.versions, { ...flags, isHumanReadable: !isForScript });
      const showsRawBytes = format === "simple" && wantsHex(flags);
      const versions = unescapedViews
        .map((view) => (showsRawBytes && view.isHidden !== true ? { ...view, lines: undefined } : view))
        .map(resultEscaper(flags, format));
      const printedVersions = isForScript ? versions.map(({ time: _, ...version }) => version) : versions;
      process.stdout.write(renderHistory({ ...history, versions: printedVersions }, format));
      const writePeriodText = isForScript ? periodText(history.versions) : undefined;
      if (writePeriodText !== undefined)
        process.stderr.write(
          `Written ${writePeriodText}. -w table and -w json have the time of each version.\n`,
        );
      if (unescapedViews.some(({ isHidden }) => isHidden))
        process.stderr.write("The data of Secrets is hidden. --show-secrets shows it.\n");
      const olderVersionsHint = historyEndHint(history);
      // The hint goes to standard error, because scripts read standard output. The `json` and `fields`
      // formats need no hint, because they have fields with the same information.
      if ((format === "simple" || format === "table") && olderVersionsHint !== undefined)
        process.stderr.write(`${olderVersionsHint}\n`);
    });
}

export function renderHistory(
  history: Omit<KeyHistory, "versions"> & { readonly versions: readonly VersionView[] },
  format: OutputFormat,
): Uint8Array {
  const { versions, revision, compactRevision, more } = history;
  switch (format) {
    case "simple":
      return Buffer.concat(versions.flatMap(versionLines));
    case "json":
      return jsonLine({
        header: { revision },
        versions: versions.map(({ type, keyValue, time, writer, isHidden, comparison }) => ({
          type,
          kv: keyValueJson(keyValue),
          ...timeJson(time),
          ...withoutZeros({ writer, hidden: isHidden }),
          ...(comparison && differencesJson(comparison)),
        })),
        ...withoutZeros({ compact_revision: compactRevision, more }),
      });
    case "fields":
      return Buffer.concat([
        fieldLines([
          ["Revision", revision],
          ["CompactRevision", compactRevision],
          ["More", more],
        ]),
        ...versions.map(({ type, keyValue }) => fieldLines([["Type", type], ...keyValueFields(keyValue)])),
      ]);
    case "table":
      return table(
        ["REVISION", "CHANGE", "VALUE", "VERSION", "WHEN"],
        versions.map(({ type, revision: versionRevision, keyValue, time, lines }) => [
          String(versionRevision),
          type,
          lines ?? keyValue.text.split("\n"),
          type === "put" ? String(keyValue.version) : "",
          timeCell(time),
        ]),
      );
  }
}

/**
 * Returns a hint that explains why older versions of the key aren't listed: `--limit` was reached, the
 * history was compacted, or the key never existed. Returns `undefined` if the list is complete.
 */
export function historyEndHint({ versions, compactRevision, more }: KeyHistory): string | undefined {
  if (more) return "There are older versions. Raise --limit to see them.";
  if (compactRevision > 0)
    return `Older versions are gone: the history up to revision ${compactRevision} was compacted.`;
  return versions.length === 0 ? "This key never existed." : undefined;
}

function versionLines({ type, revision, keyValue, time, writer, lines }: VersionView): Uint8Array[] {
  const timeSuffix = time === undefined ? "" : `, ${timeCell(time)}`;
  if (type === "delete") return [textLine(`DELETE at revision ${revision}${timeSuffix}`)];
  const headerLine = textLine(
    `PUT at revision ${revision}${timeSuffix}${writer === undefined ? "" : `, by ${writer}`}`,
  );
  return [
    headerLine,
    lines === undefined ? keyValue.value : Buffer.from(lines.join("\n")),
    Buffer.from("\n"),
  ];
}
