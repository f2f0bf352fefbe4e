import { resolve } from "node:path";
import { hexId, parseHexId } from "@quorate/base";
import { type Member, type MembershipChange, ClusterMembership } from "@quorate/client";
import { Command } from "commander";
import { recoverMember, RecoveryRefusedError } from "@quorate/member-folder";
import { CommandError, usageError } from "../../terminal/command-error";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { renderAddition, renderChange, renderMembers, renderStatus } from "./member-output";
import { parseOutputFormat, textLine } from "../../output/output-format";
import { printCall, type Renderer } from "../../connection/printed-call";
import { statusRemarks } from "../../connection/cluster-advice";
import { brokersAround } from "../../connection/local-cluster";

interface PeerUrlFlags extends OutputFlags {
  readonly peerUrls?: string;
}

/** `quorate member …`, with the commands of `etcdctl member`. */
export function memberCommand(): Command {
  const member = new Command("member")
    .description("run a member, and list, add, remove, promote, update and recover members")
    .addCommand(memberRunCommand(), { isDefault: true });
  for (const command of [memberListCommand("list"), ...memberChangeCommands(), recoverCommand()])
    member.addCommand(command);
  return member;
}

export function memberChangeCommands(): Command[] {
  return [
    addCommand(),
    changeCommand(
      "remove",
      "removed from",
      "remove a member for ever; its process ends by itself",
      (client, id) => client.remove(id),
    ),
    changeCommand("promote", "promoted in", "make a learner a voter, once it has caught up", (client, id) =>
      client.promote(id),
    ),
    changeCommand("update", "updated in", "change the peer URLs of a member", (client, id, flags) =>
      client.update(id, peerUrlsOf(flags)),
    ).option("--peer-urls <urls>", "the new peer URLs, with commas"),
  ];
}

export function memberListCommand(
  name: string,
  render: Renderer<readonly Member[]> = renderMembers,
): Command {
  return clusterCommand(name)
    .description("list the members")
    .action((flags: OutputFlags) => printCall(flags, (client, options) => client.members(options), render));
}

/** `quorate move-leader`. */
export function moveLeaderCommand(): Command {
  return clusterCommand("move-leader")
    .description("transfer the leadership to another voter")
    .argument("<id>", "in hexadecimal")
    .action(async (text: string, flags: OutputFlags) => {
      const id = memberIdOf(text);
      const from = await withClient(flags, async (client) => {
        const { leaderId } = await client.status();
        await client.membership.moveLeader(id);
        return leaderId;
      });
      process.stdout.write(`Leadership transferred from ${hexId(from)} to ${hexId(id)}\n`);
    });
}

function addCommand(): Command {
  return clusterCommand("add")
    .description("add a member, and show the variables for its start")
    .argument("<name>", "name of the member")
    .option("--peer-urls <urls>", "peer URLs that no other member has: http://HOST:PORT")
    .option("--learner", "add it as a learner, which can't vote until it is promoted")
    .action(async (name: string, flags: PeerUrlFlags & { readonly learner?: boolean }) => {
      const format = parseOutputFormat(flags.writeOut);
      const peerUrls = peerUrlsOf(flags);
      const isLearner = flags.learner ?? false;
      const addition = await withClient(flags, async (client, { cluster }) => ({
        ...(await client.membership.add({ peerUrls, isLearner })),
        cluster,
      }));
      process.stdout.write(renderAddition(name, addition, format));
    });
}

/** `quorate member recover` works on the data directory of a stopped member, without a broker. */
function recoverCommand(): Command {
  return new Command("recover")
    .description("let a member with damaged data fetch its state from the others at its next start")
    .requiredOption("--data-dir <dir>", "data directory of that member")
    .action(({ dataDir }: { readonly dataDir: string }) => {
      const directory = resolve(dataDir);
      try {
        const aside = recoverMember(directory);
        const where =
          aside === undefined
            ? ""
            : ` The damaged state is in ${aside}. Delete it once you don't need it any more.`;
        process.stdout.write(
          textLine(`Start the member again: it fetches its state from the others.${where}`),
        );
      } catch (error) {
        if (error instanceof RecoveryRefusedError) throw new CommandError(error.message);
        throw error;
      }
    });
}

function changeCommand(
  name: string,
  done: string,
  description: string,
  change: (membership: ClusterMembership, id: bigint, flags: PeerUrlFlags) => Promise<MembershipChange>,
): Command {
  return clusterCommand(name)
    .description(description)
    .argument("<id>", "in hexadecimal")
    .action(async (text: string, flags: PeerUrlFlags) => {
      const format = parseOutputFormat(flags.writeOut);
      const id = memberIdOf(text);
      const result = await withClient(flags, (client) => change(client.membership, id, flags));
      process.stdout.write(renderChange(id, done, result, format));
    });
}

/** @throws {CommandError} */
function peerUrlsOf({ peerUrls }: PeerUrlFlags): string[] {
  if (peerUrls === undefined) throw usageError("member peer urls not provided. Give --peer-urls.");
  return peerUrls.split(",");
}

/** @throws {CommandError} */
function memberIdOf(text: string): bigint {
  try {
    return parseHexId(text);
  } catch {
    throw usageError(`"${text}" is not a member id in hexadecimal.`);
  }
}

/** `quorate member run`, which is also `quorate member` alone. The member parses its own options. */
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
        async (client, reached) => {
          const own = await client.status();
          const { servers } = reached;
          return {
            status: servers.length === 0 ? own : { ...own, brokers: await brokersAround(servers) },
            ...(await statusRemarks(client, own, reached)),
          };
        },
      );
      process.stdout.write(renderStatus(status, format, sites));
      // Standard error, so that scripts that read the output are not affected.
      for (const { text, remedy } of advice) process.stderr.write(textLine(`warning: ${text}. ${remedy}`));
    });
}
