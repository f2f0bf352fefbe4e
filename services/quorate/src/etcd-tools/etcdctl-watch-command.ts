import { Command, CommanderError, Option } from "commander";
import { keyRange } from "../client/range-flags";
import { inputLines } from "../client/standard-input";
import { splitTxnLine } from "../client/txn-args";
import { printEvents, type WatchFlags } from "../client/watch-command";
import { clusterCommand, addKeyRangeOptions } from "../connection/cluster-command";
import { withClient } from "../connection/connection";
import { requireReachable } from "../connection/retries";
import { normalizeEtcdctlArgs } from "../endpoints/etcdctl-args";
import { textLine } from "../output/output-format";
import { addHexOption } from "../output/simple-text";
import { CommandError, ToolExit, usageError } from "../terminal/command-error";
import { parseWholeNumber } from "../terminal/whole-number";
import { argToBytes } from "../terminal/arg-bytes";
import { PrintedWatch, responseRenderer, type PrintedWatchRequest } from "./printed-watch";

interface EtcdctlWatchFlags extends WatchFlags {
  readonly interactive?: boolean;
  readonly progressNotify?: boolean;
}

/**
 * Builds `etcdctl watch`.
 *
 * @param argv The whole command line, because the parser doesn't report where `--` was.
 */
export function etcdctlWatchCommand(argv: readonly string[]): Command {
  return watchOptions(addHexOption(clusterCommand("watch")))
    .description("print changes of a key or a range of keys as they happen, and run a command for each")
    .usage("[options] <key> [range-end] [-- command...]")
    .option("-i, --interactive", "read lines `watch …` and `progress` from standard input")
    .addOption(new Option("--no-interactive").hideHelp())
    .action(async (flags: EtcdctlWatchFlags, { args }: Command) => {
      const render = responseRenderer(flags);
      const request = flags.interactive === true ? undefined : parseWatchRequest(args, argv, flags);
      if (flags.endpoints === undefined) return await watchThroughBroker(request, flags);
      await withClient(flags, async (client, { transport }) => {
        await requireReachable(client);
        using watch = new PrintedWatch(transport!, client.watchLogin(), render);
        if (request === undefined) return await Promise.race([watch.failure, runInteractively(watch)]);
        await Promise.race([watch.failure, watch.add(request)]);
        throw new CommandError("watch is canceled by the server", ToolExit.INTERRUPTED);
      });
    });
}

function watchOptions(command: Command): Command {
  return addKeyRangeOptions(command)
    .allowExcessArguments()
    .option("--rev <revision>", "start at this revision")
    .option("--prev-kv", "also print the key and value before each change")
    .option("--progress-notify", "print the revision from time to time, while nothing changes");
}

/**
 * Parses the arguments of a watch.
 *
 * @param args The positional arguments in `argv`.
 * @throws {CommandError} The key is missing, or there are too many arguments.
 */
function parseWatchRequest(
  args: readonly string[],
  argv: readonly string[],
  flags: EtcdctlWatchFlags,
): PrintedWatchRequest {
  const { ETCDCTL_WATCH_KEY: keyFromEnv, ETCDCTL_WATCH_RANGE_END: rangeEndFromEnv } = process.env;
  const countAfterDashes = argv.includes("--") ? argv.length - argv.indexOf("--") - 1 : 0;
  const argsBeforeDashes = args.slice(0, args.length - countAfterDashes);
  const argsAfterDashes = args.slice(args.length - countAfterDashes);
  const keyArgs =
    argsBeforeDashes.length > 0 || !keyFromEnv
      ? argsBeforeDashes
      : [keyFromEnv, ...(rangeEndFromEnv ? [rangeEndFromEnv] : [])];
  // If no key precedes `--`, the arguments after it are the key and range end, not a command. That allows a
  // key that begins with a dash.
  const keys = keyArgs.length === 0 ? argsAfterDashes : keyArgs;
  const eventCommand = keyArgs.length === 0 ? [] : argsAfterDashes;
  const [key, end, extraArg] = keys.map(argToBytes);
  if (key === undefined || extraArg !== undefined)
    throw usageError("watch takes a key, and perhaps the end of a range. A command stands after --.");
  return {
    range: keyRange(key, flags, end),
    fromRevision: parseWholeNumber("--rev", flags.rev?.trim() || "0"),
    prevKv: flags.prevKv ?? false,
    progressNotify: flags.progressNotify ?? false,
    command: eventCommand,
  };
}

function watchThroughBroker(
  request: PrintedWatchRequest | undefined,
  flags: EtcdctlWatchFlags,
): Promise<void> {
  if (request === undefined || request.command.length > 0 || request.progressNotify)
    throw usageError("A command, --interactive and --progress-notify need --endpoints.");
  return printEvents(request.range, flags);
}

/**
 * Reads `watch` and `progress` commands from standard input. As in etcdctl, an invalid line is only reported,
 * and the end of the input is a failure.
 */
async function runInteractively(watch: PrintedWatch): Promise<never> {
  for await (const line of inputLines()) {
    try {
      const [verb, ...args] = normalizeEtcdctlArgs(splitTxnLine(line));
      if (verb === "progress") watch.progress();
      else if (verb === "watch") void watch.add(parseWatchLine(args));
      else if (verb !== undefined) throw usageError("only watch and progress are supported");
    } catch (error) {
      if (!(error instanceof CommandError || error instanceof CommanderError)) throw error;
      process.stderr.write(textLine(`Invalid command ${line} (${error.message})`));
    }
  }
  throw usageError("error reading watch request line: EOF", ToolExit.INVALID_INPUT);
}

function parseWatchLine(argv: readonly string[]): PrintedWatchRequest {
  const parsedCommand = watchOptions(new Command("watch"))
    .exitOverride()
    .configureOutput({ outputError: () => undefined })
    .parse(argv, { from: "user" });
  return parseWatchRequest(parsedCommand.args, argv, parsedCommand.opts());
}
