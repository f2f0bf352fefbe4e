import { Option, type Command } from "commander";
import { usageError } from "../terminal/command-error";
import { wordBytes } from "../terminal/word-bytes";
import {
  clusterCommand,
  consistencyOption,
  keyOptions,
  type OutputFlags,
  rangeArguments,
} from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { renderDelete, renderPut, renderRange, renderTransaction } from "../output/kv-output";
import { printCall } from "../connection/printed-call";
import { putOptions, type PutFlags } from "./put-flags";
import { keyRange, rangeOptions, type GetFlags, type KeyFlags } from "./range-flags";
import { hexOption, resultEscaper, valueLines, type HexFlags } from "../output/simple-text";
import { readTransaction, readValue } from "./standard-input";
import { parseTransaction } from "./txn-text";
import { wholeNumber } from "../terminal/whole-number";

interface KvFlags extends OutputFlags, HexFlags {
  readonly prevKv?: boolean;
  readonly printValueOnly?: boolean;
}

export function putCommand(): Command {
  return hexOption(clusterCommand("put"))
    .description("write a key; without a value, read it from standard input")
    .argument("<key>", "", wordBytes)
    .argument("[value]", "", wordBytes)
    .option("--lease <hex>", "attach the key to this lease")
    .option("--prev-kv", "also print the previous key and value")
    .option("--ignore-value", "keep the value of the key; only its lease changes")
    .option("--ignore-lease", "keep the lease of the key; only its value changes")
    .action(async (key: Uint8Array, value: Uint8Array | undefined, flags: PutFlags & KvFlags) => {
      const options = putOptions(flags, value);
      const content = flags.ignoreValue === true ? "" : (value ?? (await readValue()));
      await printCall(
        flags,
        (client, call) => client.put(key, content, { ...options, ...call }),
        (result, format) => renderPut(resultEscaper(flags, format)(result), format),
      );
    });
}

export function getCommand(): Command {
  return rangeArguments(hexOption(clusterCommand("get")), keyOptions)
    .description("read a key or a range of keys")
    .option("--rev <revision>", "read the state at this revision")
    .option("--limit <count>", "largest number of keys")
    .option("--keys-only", "leave out the values")
    .option("--count-only", "print only the number of keys")
    .option("--print-value-only", "print only the values; only with -w simple")
    .option("--sort-by <target>", "CREATE, KEY, MODIFY, VALUE or VERSION")
    .option("--order <order>", "ASCEND or DESCEND")
    .addOption(consistencyOption())
    .option("--min-mod-rev <revision>", "only keys that were last changed at this revision or later")
    .option("--max-mod-rev <revision>", "only keys that were last changed at this revision or earlier")
    .option("--min-create-rev <revision>", "only keys that were created at this revision or later")
    .option("--max-create-rev <revision>", "only keys that were created at this revision or earlier")
    .action(async (key: Uint8Array, end: Uint8Array | undefined, flags: GetFlags & KvFlags) => {
      const onlyValues = flags.printValueOnly ?? false;
      if (onlyValues && (flags.writeOut ?? "simple") !== "simple")
        throw usageError("--print-value-only is only for -w simple.");
      if (onlyValues && flags.countOnly === true)
        throw usageError("--print-value-only and --count-only exclude one another.");
      const range = keyRange(key, flags, end);
      const options = rangeOptions(flags);
      await printCall(
        flags,
        (client, call) => client.range(range, { ...options, ...call }),
        (result, format) => {
          const shown = resultEscaper(flags, format)(result);
          return onlyValues ? valueLines(shown) : renderRange(shown, format, options.countOnly === true);
        },
      );
    });
}

export function delCommand(): Command {
  return rangeArguments(hexOption(clusterCommand("del")), keyOptions)
    .description("delete a key or a range of keys")
    .option("--prev-kv", "also print the deleted keys and values")
    .addOption(new Option("--range", "etcdctl warns of a range without this flag").hideHelp())
    .action(async (key: Uint8Array, end: Uint8Array | undefined, flags: KeyFlags & KvFlags) => {
      const range = keyRange(key, flags, end);
      await printCall(
        flags,
        (client, call) => client.deleteRange(range, { previous: flags.prevKv ?? false, ...call }),
        (result, format) => renderDelete(resultEscaper(flags, format)(result), format),
      );
    });
}

export function txnCommand(render: typeof renderTransaction = renderTransaction): Command {
  return hexOption(clusterCommand("txn"))
    .description(
      "run a transaction from standard input: conditions, operations if they hold, operations if not; an empty line after each part",
    )
    .option("-i, --interactive", "print a title before each part")
    .addOption(new Option("--no-interactive").hideHelp())
    .action(async (flags: KvFlags & { readonly interactive?: boolean }) => {
      const plan = parseTransaction(await readTransaction(flags.interactive ?? false));
      await printCall(
        flags,
        (client, call) =>
          client
            .txn()
            .if(...plan.conditions)
            .then(...plan.then)
            .else(...plan.otherwise)
            .commit(call),
        (result, format) => render(resultEscaper(flags, format)(result), format),
      );
    });
}

export function compactCommand(): Command {
  return clusterCommand("compact")
    .alias("compaction")
    .description("delete the history before a revision")
    .argument("<revision>")
    .option("--physical", "wait until a member has also freed the space")
    .action(async (text: string, flags: OutputFlags & { readonly physical?: boolean }) => {
      const revision = wholeNumber("revision", text);
      await withClient(flags, (client) => client.compact(revision, { physical: flags.physical ?? false }));
      process.stdout.write(`compacted revision ${revision}\n`);
    });
}
