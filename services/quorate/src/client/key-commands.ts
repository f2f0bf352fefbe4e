import { SEND_AS_GIVEN } from "@quorate/client/internal";
import { Option, type Command } from "commander";
import { usageError } from "../terminal/command-error";
import { argToBytes } from "../terminal/arg-bytes";
import {
  clusterCommand,
  consistencyOption,
  exactOption,
  addKeyRangeOptions,
  type OutputFlags,
  addRangeArguments,
} from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { renderDelete, renderPut, renderRange, renderTransaction } from "../output/kv-output";
import { printCall } from "../connection/printed-call";
import type { Dialect } from "./dialect";
import { writeKeepingLeases } from "./kept-leases";
import { keepsLeaseByDefault, putOptions, type PutFlags } from "./put-flags";
import {
  deletedRange,
  keyRange,
  rangeOptions,
  refusePrefixAsKey,
  type DeleteFlags,
  type GetFlags,
} from "./range-flags";
import { addHexOption, resultEscaper, valueLines, type HexFlags } from "../output/simple-text";
import { readTransactionFromStdin, readValueFromStdin } from "./standard-input";
import { parseTransaction } from "./txn-text";
import { parseWholeNumber } from "../terminal/whole-number";

interface KvFlags extends OutputFlags, HexFlags {
  readonly prevKv?: boolean;
  readonly printValueOnly?: boolean;
}

interface TxnFlags extends KvFlags {
  readonly interactive?: boolean;
  /** Allows writes in the transaction's failure branch even if its success branch is empty. */
  readonly elseOnly?: boolean;
}

/**
 * The exit code of a transaction whose conditions are false. It differs from the exit code of an error (1),
 * so that a script can tell that the failure branch has run.
 */
const EXIT_CONDITIONS_FAILED = 3;

export function putCommand(dialect: Dialect): Command {
  return addHexOption(clusterCommand("put"))
    .description("write a key; without a value, read it from standard input")
    .argument("<key>", "", argToBytes)
    .argument("[value]", "", argToBytes)
    .option(
      "--lease <hex>",
      `attach the key to this lease; 0: to none${dialect === "quorate" ? " (default: it keeps its lease)" : ""}`,
    )
    .option("--prev-kv", "also print the previous key and value")
    .option("--ignore-value", "keep the value of the key; only its lease changes")
    .option("--ignore-lease", "keep the lease of the key; only its value changes")
    .action(async (key: Uint8Array, value: Uint8Array | undefined, flags: PutFlags & KvFlags) => {
      const options = putOptions(flags, value);
      const valueToWrite = flags.ignoreValue === true ? "" : (value ?? (await readValueFromStdin()));
      await printCall(
        flags,
        (client, callOptions) =>
          writeKeepingLeases(client, keepsLeaseByDefault(flags, dialect) ? [key] : [], (keepsLease) =>
            client.put(key, valueToWrite, {
              ...options,
              ...(keepsLease(key) && { ignoreLease: true }),
              ...callOptions,
            }),
          ),
        (result, format) => renderPut(resultEscaper(flags, format)(result), format),
      );
    });
}

export function getCommand(dialect: Dialect): Command {
  return addRangeArguments(addHexOption(clusterCommand("get")), addKeyRangeOptions)
    .addOption(exactOption().hideHelp(dialect === "etcdctl"))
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
    .action(async (key: Uint8Array, rangeEnd: Uint8Array | undefined, flags: GetFlags & KvFlags) => {
      const onlyValues = flags.printValueOnly ?? false;
      if (onlyValues && (flags.writeOut ?? "simple") !== "simple")
        throw usageError("--print-value-only is only for -w simple.");
      if (onlyValues && flags.countOnly === true)
        throw usageError("--print-value-only and --count-only exclude one another.");
      const range = keyRange(key, flags, rangeEnd);
      const options = rangeOptions(flags, dialect);
      await printCall(
        flags,
        async (client, callOptions) => {
          const result = await client.range(range, { ...options, ...callOptions });
          // Complain about a key that looks like a prefix only if no such key exists. If the key exists, the
          // user most likely meant exactly that key.
          if (dialect === "quorate" && result.count === 0) refusePrefixAsKey(range, flags);
          return result;
        },
        (result, format) => {
          const escapedResult = resultEscaper(flags, format)(result);
          return onlyValues
            ? valueLines(escapedResult)
            : renderRange(escapedResult, format, options.countOnly === true);
        },
      );
    });
}

export function delCommand(dialect: Dialect): Command {
  const command = addHexOption(clusterCommand("del"))
    .argument(dialect === "quorate" ? "[key]" : "<key>", "", argToBytes)
    .argument("[range-end]", "", argToBytes);
  addKeyRangeOptions(command).option("--range", "all keys from <key> up to, but without, <range-end>");
  if (dialect === "quorate") command.addOption(exactOption()).option("--all", "every key of the store");
  return command
    .description("delete a key or a range of keys")
    .option("--prev-kv", "also print the deleted keys and values")
    .action(
      async (key: Uint8Array | undefined, rangeEnd: Uint8Array | undefined, flags: DeleteFlags & KvFlags) => {
        if (key === undefined && flags.all !== true)
          command.error("error: missing required argument 'key'", { code: "commander.missingArgument" });
        const range = deletedRange(key, flags, rangeEnd, dialect);
        await printCall(
          flags,
          (client, callOptions) =>
            client.deleteRange(range, { previous: flags.prevKv ?? false, ...callOptions }),
          (result, format) => renderDelete(resultEscaper(flags, format)(result), format),
        );
      },
    );
}

export function txnCommand(dialect: Dialect, render: typeof renderTransaction = renderTransaction): Command {
  return addHexOption(clusterCommand("txn"))
    .description(
      "run a transaction from standard input: conditions, operations if they hold, operations if not; an empty line after each part",
    )
    .option("-i, --interactive", "print a title before each part")
    .addOption(new Option("--no-interactive").hideHelp())
    .addOption(
      new Option("--else-only", "allow writes in the third part although the second is empty").hideHelp(
        dialect === "etcdctl",
      ),
    )
    .action(async (flags: TxnFlags) => {
      const transactionText = await readTransactionFromStdin(flags.interactive ?? false);
      const parseRules = { dialect, elseOnly: flags.elseOnly ?? false };
      // The transaction is parsed twice. This first pass validates the text, and collects the keys whose
      // leases must be kept.
      const keysKeepingLease: Uint8Array[] = [];
      parseTransaction(transactionText, {
        ...parseRules,
        keepsLease: (key) => keysKeepingLease.push(key) > 0,
      });
      await printCall(
        flags,
        async (client, callOptions) => {
          const result = await writeKeepingLeases(client, keysKeepingLease, (keepsLease) => {
            const { conditions, then, otherwise } = parseTransaction(transactionText, {
              ...parseRules,
              keepsLease,
            });
            return client
              .txn()
              .if(...conditions)
              .then(...then)
              .else(...otherwise)
              .commit({ ...callOptions, ...(dialect === "etcdctl" && { [SEND_AS_GIVEN]: true }) });
          });
          if (!result.succeeded && dialect === "quorate") process.exitCode = EXIT_CONDITIONS_FAILED;
          return result;
        },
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
    .action(async (revisionText: string, flags: OutputFlags & { readonly physical?: boolean }) => {
      const revision = parseWholeNumber("revision", revisionText);
      await withClient(flags, (client) => client.compact(revision, { physical: flags.physical ?? false }));
      process.stdout.write(`compacted revision ${revision}\n`);
    });
}
