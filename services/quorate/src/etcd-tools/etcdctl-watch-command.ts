import { Command, CommanderError, Option } from "commander";
import { keyRange } from "../client/range-flags";
import { inputLines } from "../client/standard-input";
import { words } from "../client/txn-words";
import { printEvents, type WatchFlags } from "../client/watch-command";
import { clusterCommand, keyOptions } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { requireReachable } from "../connection/retries";
import { etcdctlWords } from "../endpoints/etcdctl-words";
import { textLine } from "../output/output-format";
import { hexOption } from "../output/simple-text";
import { CommandError, ToolExit, usageError } from "../terminal/command-error";
import { wholeNumber } from "../terminal/whole-number";
import { wordBytes } from "../terminal/word-bytes";
import { PrintedWatch, responseRenderer, type WatchOrder } from "./printed-watch";

interface Flags extends WatchFlags {
  readonly interactive?: boolean;
  readonly progressNotify?: boolean;
}

/** `etcdctl watch`. @param given The whole command line, because the parser doesn't tell where `--` stood. */
export function etcdctlWatchCommand(given: readonly string[]): Command {
  return watchOptions(hexOption(clusterCommand("watch")))
    .description("print changes of a key or a range of keys as they happen, and run a command for each")
    .usage("[options] <key> [range-end] [-- command...]")
    .option("-i, --interactive", "read lines `watch …` and `progress` from standard input")
    .addOption(new Option("--no-interactive").hideHelp())
    .action(async (flags: Flags, { args }: Command) => {
      const render = responseRenderer(flags);
      const order = flags.interactive === true ? undefined : orderOf(args, given, flags);
      if (flags.endpoints === undefined) return await watchThroughBroker(order, flags);
      await withClient(flags, async (client, { transport }) => {
        await requireReachable(client);
        using watch = new PrintedWatch(transport!, client.watchLogin(), render);
        if (order === undefined) return await Promise.race([watch.failure, takeOrders(watch)]);
        await Promise.race([watch.failure, watch.add(order)]);
        throw new CommandError("watch is canceled by the server", ToolExit.INTERRUPTED);
      });
    });
}

function watchOptions(command: Command): Command {
  return keyOptions(command)
    .allowExcessArguments()
    .option("--rev <revision>", "start at this revision")
    .option("--prev-kv", "also print the key and value before each change")
    .option("--progress-notify", "print the revision from time to time, while nothing changes");
}

/** @param args Those of the `given` words that are no flags. @throws {CommandError} */
function orderOf(args: readonly string[], given: readonly string[], flags: Flags): WatchOrder {
  const { ETCDCTL_WATCH_KEY: presetKey, ETCDCTL_WATCH_RANGE_END: presetEnd } = process.env;
  const dashes = args.length - (given.includes("--") ? given.length - given.indexOf("--") - 1 : 0);
  const before = args.slice(0, dashes);
  const after = args.slice(dashes);
  const named = before.length > 0 || !presetKey ? before : [presetKey, ...(presetEnd ? [presetEnd] : [])];
  // Without a key before it, `--` protects a key that begins with a dash.
  const [keys, command] = named.length === 0 ? [after, []] : [named, after];
  const [key, end, surplus] = keys.map(wordBytes);
  if (key === undefined || surplus !== undefined)
    throw usageError("watch takes a key, and perhaps the end of a range. A command stands after --.");
  return {
    range: keyRange(key, flags, end),
    fromRevision: wholeNumber("--rev", flags.rev?.trim() || "0"),
    prevKv: flags.prevKv ?? false,
    progressNotify: flags.progressNotify ?? false,
    command,
  };
}

function watchThroughBroker(order: WatchOrder | undefined, flags: Flags): Promise<void> {
  if (order === undefined || order.command.length > 0 || order.progressNotify)
    throw usageError("A command, --interactive and --progress-notify need --endpoints.");
  return printEvents(order.range, flags);
}

/** As in etcdctl, an invalid line is only reported, and the end of the input is a failure. */
async function takeOrders(watch: PrintedWatch): Promise<never> {
  for await (const line of inputLines()) {
    try {
      const [verb, ...rest] = etcdctlWords(words(line));
      if (verb === "progress") watch.progress();
      else if (verb === "watch") void watch.add(orderOfLine(rest));
      else if (verb !== undefined) throw usageError("only watch and progress are supported");
    } catch (error) {
      if (!(error instanceof CommandError || error instanceof CommanderError)) throw error;
      process.stderr.write(textLine(`Invalid command ${line} (${error.message})`));
    }
  }
  throw usageError("error reading watch request line: EOF", ToolExit.INVALID_INPUT);
}

function orderOfLine(given: readonly string[]): WatchOrder {
  const parsed = watchOptions(new Command("watch"))
    .exitOverride()
    .configureOutput({ outputError: () => undefined })
    .parse(given, { from: "user" });
  return orderOf(parsed.args, given, parsed.opts());
}
