import { resolve } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import { type CallOptions, type Member, type MembershipChange, ClusterMembership } from "@quorate/client";
import { Command } from "commander";
import { recoverMember, RecoveryRefusedError } from "@quorate/member-directory";
import { CommandError, usageError } from "../../terminal/command-error";
import { clusterCommand, consistencyOption, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { renderMemberAddition, renderMembershipChange, renderMembers, renderStatus } from "./member-output";
import { isSerializable } from "../../client/range-flags";
import { jsonLine, parseOutputFormat, textLine } from "../../output/output-format";
import type { HexFlags } from "../../output/simple-text";
import { printCall, withKnownFormat, type Renderer } from "../../connection/printed-call";
import { statusRemarks } from "../../connection/cluster-advice";
import { allBrokerAddresses } from "../../connection/local-cluster";

interface PeerUrlFlags extends OutputFlags {
  readonly peerUrls?: string;
}

/** `quorate member …`, with the commands of `etcdctl member`. */
export function memberCommand(): Command {
  const parentCommand = new Command("member")
    .description("run a member, and list, add, remove, promote, update and recover members")
    .addCommand(memberRunCommand(), { isDefault: true });
  for (const command of [memberListCommand("list"), ...memberChangeCommands(), recoverCommand()])
    parentCommand.addCommand(command);
  return parentCommand;
}

/** Builds the subcommands `member add`, `remove`, `promote` and `update`. */
export function memberChangeCommands(
  renderAddResult: typeof renderMemberAddition = renderMemberAddition,
): Command[] {
  return [
    memberAddCommand(renderAddResult),
    membershipChangeCommand(
      "remove",
      "removed from",
      "remove a member permanently; its process exits by itself",
      (client, id, options) => client.remove(id, options),
    ),
    membershipChangeCommand(
      "promote",
      "promoted in",
      "make a learner a voter, once it has caught up",
      (client, id, options) => client.promote(id, options),
    ),
    membershipChangeCommand(
      "update",
      "updated in",
      "change the peer URLs of a member",
      (client, id, options, flags) => client.update(id, parsePeerUrls(flags), options),
    ).option("--peer-urls <urls>", "the new peer URLs, with commas"),
  ];
}

export function memberListCommand(
  commandName: string,
  createRenderer: (flags: HexFlags) => Renderer<readonly Member[]> = () => renderMembers,
): Command {
  return clusterCommand(commandName)
    .description("list the members")
    .addOption(consistencyOption())
    .action((flags: OutputFlags & HexFlags & { readonly consistency: string }) => {
      const serializable = isSerializable(flags.consistency);
      return printCall(
        flags,
        (client, options) => client.members({ ...options, serializable }),
        createRenderer(flags),
      );
    });
}

/** `quorate move-leader`. */
export function moveLeaderCommand(): Command {
  return clusterCommand("move-leader")
    .description("transfer the leadership to another voter")
    .argument("<id>", "in hexadecimal")
    .action(async (idText: string, flags: OutputFlags) => {
      const id = parseMemberId(idText);
      await printCall(
        withKnownFormat(flags),
        async (client, options) => {
          const { leaderId } = await client.status();
          await client.membership.moveLeader(id, options);
          return leaderId;
        },
        // The JSON output is `{}`, because etcd's MoveLeader response is empty.
        (previousLeaderId, format) =>
          format === "json"
            ? jsonLine({})
            : textLine(`Leadership transferred from ${hexId(previousLeaderId)} to ${hexId(id)}`),
      );
    });
}

function memberAddCommand(render: typeof renderMemberAddition): Command {
  return clusterCommand("add")
    .description("add a member, and show the variables for its start")
    .argument("<name>", "name of the member")
    .option("--peer-urls <urls>", "peer URLs that no other member has: http://HOST:PORT")
    .option("--learner", "add it as a learner, which can't vote until it is promoted")
    .action(async (name: string, flags: PeerUrlFlags & { readonly learner?: boolean }) => {
      const peerUrls = parsePeerUrls(flags);
      const isLearner = flags.learner ?? false;
      await printCall(
        flags,
        async (client, options, { cluster }) => ({
          ...(await client.membership.add({ peerUrls, isLearner }, options)),
          cluster,
        }),
        (addition, format) => render(name, addition, format),
      );
    });
}

/**
 * Builds `quorate member recover`. The command works directly on the data directory of a stopped member, so
 * it needs no broker.
 */
function recoverCommand(): Command {
  return new Command("recover")
    .description("let a member with corrupt data fetch its state from the others at its next start")
    .requiredOption("--data-dir <dir>", "data directory of that member")
    .action(({ dataDir }: { readonly dataDir: string }) => {
      const directory = resolve(dataDir);
      try {
        const quarantinePath = recoverMember(directory);
        const quarantineHint =
          quarantinePath === undefined
            ? ""
            : ` The corrupt state is in ${quarantinePath}. Delete it once you don't need it any more.`;
        process.stdout.write(
          textLine(`Start the member again: it fetches its state from the others.${quarantineHint}`),
        );
      } catch (error) {
        if (error instanceof RecoveryRefusedError) throw new CommandError(error.message);
        throw error;
      }
    });
}

function membershipChangeCommand(
  commandName: string,
  pastTenseVerb: string,
  description: string,
  applyChange: (
    membership: ClusterMembership,
    id: bigint,
    options: CallOptions,
    flags: PeerUrlFlags,
  ) => Promise<MembershipChange>,
): Command {
  return clusterCommand(commandName)
    .description(description)
    .argument("<id>", "in hexadecimal")
    .action(async (idText: string, flags: PeerUrlFlags) => {
      const id = parseMemberId(idText);
      await printCall(
        flags,
        (client, options) => applyChange(client.membership, id, options, flags),
        (result, format) => renderMembershipChange(id, pastTenseVerb, result, format),
      );
    });
}

/**
 * Parses `--peer-urls`.
 *
 * @throws {CommandError} The flag is missing.
 */
function parsePeerUrls({ peerUrls }: PeerUrlFlags): string[] {
  if (!peerUrls) throw usageError("member peer urls not provided. Give --peer-urls.");
  return peerUrls.split(",");
}

/**
 * Parses a member id.
 *
 * @throws {CommandError} The id isn't hexadecimal.
 */
function parseMemberId(text: string): bigint {
  try {
    return parseHexId(text);
  } catch {
    throw usageError(`"${text}" is not a member id in hexadecimal.`);
  }
}

/**
 * Builds `quorate member run`, which is also the default subcommand of `quorate member`. The flags are passed
 * on unparsed, because the member has its own option parser.
 */
function memberRunCommand(): Command {
  return new Command("run")
    .description(
      "run a member: raft-node, gateway, watch-fanout and broker in one (quorate member run --help)",
    )
    .helpOption(false)
    .allowUnknownOption()
    .allowExcessArguments()
    .argument("[flags...]")
    .action(async (argv: readonly string[]) => {
      await (await import("../../member.part.js")).startMember(argv);
    });
}

export function statusCommand(): Command {
  return clusterCommand("status")
    .description("show the status of the cluster and of the member that answers")
    .action(async (flags: OutputFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const { status, advice, sites } = await withClient(
        { ...flags, healthIsEnough: true, isOverviewOptional: true },
        async (client, connection) => {
          const memberStatus = await client.status();
          const { servers } = connection;
          return {
            status:
              servers.length === 0
                ? memberStatus
                : { ...memberStatus, brokers: await allBrokerAddresses(servers, connection.tls) },
            ...(await statusRemarks(client, memberStatus, connection)),
          };
        },
      );
      process.stdout.write(renderStatus(status, format, sites));
      // Warnings go to standard error, so that scripts that parse the output are not affected.
      for (const { text, remedy } of advice) process.stderr.write(textLine(`warning: ${text}. ${remedy}`));
    });
}
