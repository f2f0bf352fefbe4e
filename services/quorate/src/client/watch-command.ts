import { WatchCompactedError, type KeyRange, type WatchEvent } from "@quorate/client";
import { Command } from "commander";
import { CommandError, usageError } from "../terminal/command-error";
import {
  type OutputFlags,
  addRangeArguments,
  clusterCommand,
  exactOption,
  addKeyRangeOptions,
} from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { requireReachable } from "../connection/retries";
import { keyValueFields } from "../output/kv-fields";
import { keyValueJson } from "../output/kv-json";
import { keyValueLines } from "../output/kv-output";
import {
  fieldLines,
  jsonLine,
  parseOutputFormat,
  table,
  textLine,
  type JsonObject,
  type OutputFormat,
} from "../output/output-format";
import { keyRange, refusePrefixAsKey, parseNonZeroFlag, type KeyFlags } from "./range-flags";
import { addHexOption, resultEscaper, type HexFlags } from "../output/simple-text";

export interface WatchFlags extends OutputFlags, KeyFlags, HexFlags {
  readonly rev?: string;
  readonly prevKv?: boolean;
}

export function watchCommand(): Command {
  return addHexOption(addRangeArguments(clusterCommand("watch"), addKeyRangeOptions))
    .description("print changes of a key or a range of keys as they happen, until Ctrl-C")
    .option("--rev <revision>", "start at this revision")
    .option("--prev-kv", "also print the key and value before each change")
    .addOption(exactOption())
    .action((key: Uint8Array, rangeEnd: Uint8Array | undefined, flags: WatchFlags) => {
      if (rangeEnd !== undefined && process.argv.at(-2) === "--")
        throw usageError(
          "watch runs no command: pipe its output into one, or use `etcdctl watch`. For the end of a range, write --range-end=KEY.",
        );
      const range = keyRange(key, flags, rangeEnd);
      refusePrefixAsKey(range, flags);
      return printEvents(range, flags);
    });
}

export async function printEvents(range: KeyRange, flags: WatchFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  const escapeResult = resultEscaper(flags, format);
  const fromRevision = parseNonZeroFlag("--rev", flags.rev?.trim() || undefined);
  const options = { fromRevision, previous: flags.prevKv ?? false, onInterrupted: warnOfInterruption };
  await withClient({ ...flags, isOverviewOptional: true, followsQuorum: true }, async (client) => {
    await requireReachable(client);
    try {
      for await (const event of client.watch(range, options)) {
        process.stdout.write(renderEvent(escapeResult(event), format));
      }
    } catch (error) {
      if (error instanceof WatchCompactedError) throw new CommandError(error.message);
      throw error;
    }
  });
}

export function warnOfInterruption(): void {
  process.stderr.write("Nobody serves this watch: trying on. `quorate doctor` tells why.\n");
}

/**
 * Renders a watch event as etcdctl does: the event's type, the previous key and value if requested, and the
 * new key and value. In the `json` and `fields` formats, each event is a separate WatchResponse, with only a
 * revision in the header.
 */
export function renderEvent(event: WatchEvent, format: OutputFormat): Uint8Array {
  const { type, revision, keyValue, previous } = event;
  switch (format) {
    case "simple": {
      const previousLines = previous === undefined ? [] : keyValueLines(previous);
      return Buffer.concat([textLine(type.toUpperCase()), ...previousLines, ...keyValueLines(keyValue)]);
    }
    case "json":
      return jsonLine({
        Header: { revision },
        Events: [eventJson(event)],
        CompactRevision: 0,
        Canceled: false,
        Created: false,
      });
    case "fields":
      return Buffer.concat([fieldLines([["Revision", revision]]), eventFieldLines(event)]);
    case "table":
      return table(
        ["TYPE", "KEY", "VALUE", "REVISION"],
        [[type.toUpperCase(), keyValue.keyText, keyValue.text.split("\n"), String(revision)]],
      );
  }
}

export function eventFieldLines({ type, keyValue, previous }: WatchEvent): Uint8Array {
  const previousFields = previous === undefined ? [] : keyValueFields(previous, "Prev");
  // etcdctl writes the type without quotes.
  return Buffer.concat([
    textLine(`"Type" : ${type.toUpperCase()}`),
    fieldLines([...previousFields, ...keyValueFields(keyValue)]),
  ]);
}

export function eventJson({ type, keyValue, previous }: WatchEvent): JsonObject {
  return {
    type: type === "delete" ? 1 : undefined,
    kv: keyValueJson(keyValue),
    prev_kv: previous === undefined ? undefined : keyValueJson(previous),
  };
}
