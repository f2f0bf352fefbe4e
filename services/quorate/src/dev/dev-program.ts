import { resolve } from "node:path";
import { hideCredentials } from "@quorate/base";
import { Command, Option } from "commander";
import { resolveCredentials } from "../connection/credentials";
import { devCommand } from "./dev-command";
import { DATA_DIR_DEFAULT, readClusterFile } from "../connection/cluster-file";
import type { DevFlags } from "./dev-options";
import { type ControlRequest, requestSupervisor, controlSocketPath, isSupervisorRunning } from "./control";
import { CommandError, RelayedError } from "../terminal/command-error";
import { printIfTerminal, withProgress } from "../terminal/progress-line";
import { devClusterCommand } from "../connection/hints";
import { stopOrphans } from "./orphans";
import { processTable } from "./summary";

/** The help texts of the `quorate dev` subcommands that act on one process. */
const PROCESS_COMMAND_DESCRIPTIONS = {
  kill: "kill a process, like a crash; it is not restarted",
  pause: "pause a process, like a host that hangs",
  resume: "resume a paused process",
  start: "start a process that was killed or failed",
} as const;

/** `quorate dev`, and the commands for a running development cluster. */
export function devProgram(): Command {
  const dev = new Command("dev")
    .description("run a development cluster on this machine")
    .enablePositionalOptions()
    .option("--members <count>", "raft-nodes (3)")
    .option("--gateways <count>", "kv-gateways, which serve clients (1)")
    .option("--fanouts <count>", "watch-fanouts, which deliver changes to watchers (1)")
    .option(
      "--witness [address]",
      "with --members 2 or 4: stay available after the loss of half of them (a directory in --data-dir)",
    )
    .option(
      "--backup-target <url>",
      "run a backup agent that stores backups in this directory, or s3://… with QUORATE_ENCRYPTION_KEY_FILE or QUORATE_UNENCRYPTED=true",
    )
    .option("--backup-schedule <cron>", "when the agent makes an incremental backup (*/5 * * * *)")
    .option("--event-subjects <on|off>", "also publish each change as a plain NATS message (on)")
    .option(
      "--event-prefixes <list>",
      "publish only the changes below these prefixes, even while authentication is on",
    )
    .option("--log-keep-entries <count>", "applied log entries that are kept for members that lag (5000)")
    .option(
      "--client-urls <urls>",
      "listen addresses of the gateways (http://127.0.0.1:2379 and the next ports)",
    )
    .option(
      "--auto-compaction-mode <mode>",
      "space, periodic or revision: what decides how much history is kept (space; periodic with a retention or --alarm-clear manual)",
    )
    .option(
      "--auto-compaction-retention <retention>",
      "history to keep: a time such as 10m, or a number of hours or revisions; 0: all. Mode space: the minimum time (5m)",
    )
    .option("--auto-heal [on|off]", "a member whose data directory is lost or corrupt replaces itself (on)")
    .option("--data-dir <dir>", `data directory of the cluster (${DATA_DIR_DEFAULT})`)
    .option("--nats-url <url>", "use this running broker instead of a new one")
    .option("--broker-port <port>", "port of the new broker (4222, or any free one)")
    .option(
      "--open-broker",
      "let everybody hear and use all subjects of the new broker, which bypasses users and roles",
    )
    .option("--cluster <name>", "the cluster's name (dev)")
    .option("--quota-backend-bytes <bytes>", "size of the data at which writes are refused (0: 8 GiB)")
    .option("--alarm-clear <how>", "how the alarm NOSPACE ends: auto or manual (auto)")
    .option(
      "--ballast-bytes <bytes>",
      "size of each member's ballast file, which frees space on a full disk; 0: none (8388608)",
    )
    .option("--memory-limit <size>", "memory of each raft-node, gateway and watch-fanout, such as 384MiB")
    .option("--corrupt-check-time <time>", "how often the members' hashes are compared; 0: never (6h)")
    .option(
      "--scrub-interval <time>",
      "time in which a member scrubs all its data once, to find corruption; 0: never (24h)",
    )
    .option("--logs", "show the log lines of all processes; their files in DIR/logs always have them")
    .option("--fresh", "delete the contents of the data directory first")
    .option("--detach", "run the cluster in the background, and return once it works")
    // --detach starts the background supervisor with this flag.
    .addOption(new Option("--supervised").hideHelp())
    .action(devCommand);

  for (const [name, description] of Object.entries(PROCESS_COMMAND_DESCRIPTIONS)) {
    addSubcommand(dev, name, description)
      .argument("<name>", "n1, gateway1, broker1, ...")
      .action((processName: string, flags: DevFlags) =>
        sendAndPrint(flags, {
          command: name as keyof typeof PROCESS_COMMAND_DESCRIPTIONS,
          name: processName,
        }),
      );
  }
  const addMemberCommand = dev
    .command("add")
    .description("add a member; it starts as a learner and votes once it has caught up")
    .option("--learner", "don't promote the learner");
  addDataDirOption(addMemberCommand).action(async (flags: DevFlags & { learner?: boolean }) => {
    const credentials = await resolveCredentials({}, process.env);
    await sendAndPrint(flags, { command: "add", learner: flags.learner ?? false, credentials });
  });
  addSubcommand(dev, "remove", "remove a member, and delete its data")
    .argument("<name>", "n1, ...")
    .action(async (name: string, flags: DevFlags) => {
      await sendAndPrint(flags, {
        command: "remove",
        name,
        credentials: await resolveCredentials({}, process.env),
      });
    });
  addSubcommand(dev, "stop", "stop the whole cluster").action((flags: DevFlags) =>
    sendAndPrint(flags, { command: "stop" }),
  );
  addSubcommand(dev, "status", "list the processes").action(async (flags: DevFlags) => {
    console.log(await formatDevStatus(resolveDataDir(flags)));
  });
  return dev;
}

function addSubcommand(parentCommand: Command, name: string, description: string): Command {
  return addDataDirOption(parentCommand.command(name).description(description));
}

async function sendAndPrint(flags: DevFlags, request: ControlRequest): Promise<void> {
  console.log(await sendControlRequest(resolveDataDir(flags), request));
}

function addDataDirOption(command: Command): Command {
  return command.option("--data-dir <dir>", `the cluster's data directory (${DATA_DIR_DEFAULT})`);
}

function resolveDataDir(flags: DevFlags): string {
  return resolve(flags.dataDir ?? DATA_DIR_DEFAULT);
}

/**
 * Sends a request to the supervisor of `dataDir`.
 *
 * @returns The text to print.
 * @throws {CommandError} The request failed.
 */
async function sendControlRequest(dataDir: string, request: ControlRequest): Promise<string> {
  const socketPath = readClusterFile(dataDir)?.supervisor?.control ?? controlSocketPath(dataDir);
  if (!(await isSupervisorRunning(socketPath))) {
    if (request.command === "stop") {
      const stoppedOrphanNames = await stopOrphans(readClusterFile(dataDir));
      if (stoppedOrphanNames.length > 0)
        return `The supervisor had been killed. Stopped its processes: ${stoppedOrphanNames.join(", ")}.`;
    }
    throw new CommandError(
      `No development cluster runs in ${dataDir}. Start one with \`${devClusterCommand(dataDir, "dev")}\`, or give the --data-dir of the one that runs.`,
    );
  }
  const response = await withProgress(
    (seconds) => printIfTerminal(`Still waiting for the supervisor after ${seconds} s ...`),
    requestSupervisor(socketPath, request),
  );
  if (response.isRelayed === true) throw new RelayedError(response.message);
  if (!response.ok) throw new CommandError(response.message.split("\n"));
  return response.message;
}

/**
 * Returns a table of the processes.
 *
 * @throws {CommandError} No supervisor runs.
 */
async function formatDevStatus(dataDir: string): Promise<string> {
  await sendControlRequest(dataDir, { command: "status" });
  const clusterFile = readClusterFile(dataDir);
  if (clusterFile === undefined) throw new CommandError(`Cannot read ${dataDir}/cluster.json.`);
  return `Cluster "${clusterFile.cluster}", broker ${hideCredentials(clusterFile.natsUrl)}\n${processTable(clusterFile.processes)}`;
}
