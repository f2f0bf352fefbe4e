import { WatchCompactedError, type WatchEvent } from "@quorate/client";
import { Command } from "commander";
import { CommandError } from "../terminal/command-error";
import { type OutputFlags, rangeArguments, clusterCommand, keyOptions } from "../connection/cluster-command";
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
import { keyRange, type KeyFlags } from "./range-flags";
import { hexOption, resultEscaper, type HexFlags } from "../output/simple-text";
import { wholeNumber } from "../terminal/whole-number";

interface WatchFlags extends OutputFlags, KeyFlags, HexFlags {
  readonly rev?: string;
  readonly prevKv?: boolean;
}

export function watchCommand(): Command {
  return hexOption(rangeArguments(clusterCommand("watch"), keyOptions))
    .description("print changes of a key or a range of keys as they happen, until Ctrl-C")
    .option("--rev <revision>", "start at this revision")
    .option("--prev-kv", "also print the key and value before each change")
    .action(async (key: Uint8Array, end: Uint8Array | undefined, flags: WatchFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const shown = resultEscaper(flags, format);
      const range = keyRange(key, flags, end);
      const fromRevision = wholeNumber("--rev", flags.rev?.trim() || "0");
      const onInterrupted = (): void =>
        void process.stderr.write("Nobody serves this watch: trying on. `quorate doctor` tells why.\n");
      const options = { fromRevision, previous: flags.prevKv ?? false, onInterrupted };
      await withClient(flags, async (client) => {
        await requireReachable(client);
        try {
          for await (const event of client.watch(range, options)) {
            process.stdout.write(renderEvent(shown(event), format));
          }
        } catch (error) {
          if (error instanceof WatchCompactedError)
            throw new CommandError(error.message, 1, { cause: error });
          throw error;
        }
      });
    });
}

/**
 * Writes an event like etcdctl: its type, the previous key and value if requested, and the new ones. In JSON and fields, each
 * event is a WatchResponse of its own, with only a revision in the header.
 */
export function renderEvent(event: WatchEvent, format: OutputFormat): Uint8Array {
  const { type, revision, keyValue, previous } = event;
  switch (format) {
    case "simple": {
      const before = previous === undefined ? [] : keyValueLines(previous);
      return Buffer.concat([textLine(type.toUpperCase()), ...before, ...keyValueLines(keyValue)]);
    }
    case "json":
      return jsonLine({
        Header: { revision },
        Events: [eventJson(event)],
        CompactRevision: 0,
        Canceled: false,
        Created: false,
      });
    case "fields": {
      const before = previous === undefined ? [] : keyValueFields(previous, "Prev");
      const head = fieldLines([["Revision", revision]]);
      // etcdctl writes the type without quotes.
      const typeLine = Buffer.from(`"Type" : ${type.toUpperCase()}\n`);
      return Buffer.concat([head, typeLine, fieldLines([...before, ...keyValueFields(keyValue)])]);
    }
    case "table":
      return table(
        ["TYPE", "KEY", "VALUE", "REVISION"],
        [[type.toUpperCase(), keyValue.keyText, keyValue.text.split("\n"), String(revision)]],
      );
  }
}

function eventJson({ type, keyValue, previous }: WatchEvent): JsonObject {
  return {
    type: type === "delete" ? 1 : undefined,
    kv: keyValueJson(keyValue),
    prev_kv: previous === undefined ? undefined : keyValueJson(previous),
  };
}
