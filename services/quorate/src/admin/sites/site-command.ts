import { hexId, messageOf, pause, printable, systemClock } from "@quorate/base";
import type { SiteMove, SiteChoice } from "@quorate/client";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, textLines } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";
import { confirm } from "../../terminal/confirm";

interface SiteFlags extends OutputFlags {
  readonly dryRun?: boolean;
  readonly yes?: boolean;
}

const POLL_INTERVAL_MS = 300;
const SITE_MOVE_TIMEOUT_MS = 90_000;

/**
 * Builds `quorate site`, which turns the standby members at another site (such as a data center) into the
 * cluster's voters.
 */
export function siteCommand(): Command {
  return (
    new Command("site")
      .description("switch over or fail over to a standby site")
      // Reject an invalid `--write-out` format before the command changes anything.
      .hook("preAction", (_site, command) => void parseOutputFormat(command.opts<SiteFlags>().writeOut))
      .addCommand(
        clusterCommand("switch")
          .description(
            "planned switchover, while both sites are up: give these sites the votes, and make the other voters standbys",
          )
          .argument("<site...>", "one or several, as --site names them")
          .option("--dry-run", "only show what would be done")
          .action(switchToSites),
      )
      .addCommand(
        clusterCommand("failover")
          .description(
            "disaster recovery after the loss of the main site: run it at the standby site, to make its standbys the cluster",
          )
          .argument("[site]", "needed only if the standbys of several sites answer; a,b,c names several")
          .option("--dry-run", "only show what would be done, and what may be lost")
          .option("--yes", "don't ask")
          .action(failOver),
      )
  );
}

async function switchToSites(sites: readonly string[], flags: SiteFlags): Promise<void> {
  const siteMove = await withClient(flags, ({ membership }) =>
    membership.switchSite({ site: sites.join(), dryRun: flags.dryRun }),
  );
  printLines(flags, ...siteMove.notes);
  await finishSiteMove(siteMove, flags);
}

async function failOver(site: string | undefined, flags: SiteFlags): Promise<void> {
  const requestFailover = (choice: SiteChoice): Promise<SiteMove> =>
    withClient({ ...flags, healthIsEnough: true }, ({ membership }) => membership.failOver(choice));
  const needsConfirmation = flags.yes !== true && flags.dryRun !== true;
  const plannedMove = await requestFailover({ site, dryRun: needsConfirmation || flags.dryRun });
  printLines(flags, ...plannedMove.notes);
  if (!needsConfirmation) return await finishSiteMove(plannedMove, flags);
  if (plannedMove.source === "")
    throw new CommandError(
      "The cluster lives, so nothing was changed. `quorate site switch` moves the votes without a loss.",
    );
  await confirm(`Is the other site lost, and shall site ${plannedMove.site} take over? Type yes: `);
  const siteMove = await requestFailover({ site: plannedMove.site, source: plannedMove.source });
  // Members may have joined or left while the user was being asked for confirmation. So print the notes of
  // the real failover that the dry run didn't show.
  printLines(flags, ...siteMove.notes.filter((remark) => !plannedMove.notes.includes(remark)));
  await finishSiteMove(siteMove, flags);
}

async function finishSiteMove(siteMove: SiteMove, flags: SiteFlags): Promise<void> {
  if (flags.dryRun === true) printLines(flags, "This was a dry run. Nothing was changed.");
  else await waitUntilVotesMoved(siteMove, flags);
  if (flags.writeOut === "json")
    process.stdout.write(`${JSON.stringify({ ...siteMove, clusterId: hexId(siteMove.clusterId) })}\n`);
}

async function waitUntilVotesMoved(siteMove: SiteMove, flags: SiteFlags): Promise<void> {
  printLines(
    flags,
    `Waiting for ${siteMove.source || `site ${siteMove.site}`} to serve. The change goes on if you stop this command.`,
  );
  const deadline = systemClock.now() + SITE_MOVE_TIMEOUT_MS;
  let hasReportedServing = false;
  let waitReason = "";
  for (; systemClock.now() < deadline; await pause(POLL_INTERVAL_MS)) {
    // After a failover the members restart, so each poll needs a new connection.
    const progress = await checkProgress(siteMove, flags).catch(messageOf);
    if (typeof progress === "string") {
      waitReason = progress;
      continue;
    }
    if (!hasReportedServing)
      printLines(flags, `Site ${siteMove.site} serves, at revision ${progress.revision}.`);
    hasReportedServing = true;
    if (progress.waiting.length === 0)
      return printLines(flags, `Done. The voters are ${progress.voters.join(", ")}.`);
    waitReason = `these members have no vote yet: ${progress.waiting.join(", ")}`;
  }
  throw new CommandError(
    `The change has begun, but has not finished within ${SITE_MOVE_TIMEOUT_MS / 1000} s (${waitReason}). \`quorate doctor\` and the logs of the members say why. ` +
      (siteMove.source === ""
        ? "If a site was lost in the middle of the switch, run `quorate site failover` at the other one."
        : `If ${siteMove.source} has stopped, start it. If it is lost, run this command again.`),
  );
}

/**
 * Checks how far the switchover or failover has progressed.
 *
 * @returns The current voters and the members that still wait for a vote, or a text that says why the new
 *   site doesn't serve yet.
 */
function checkProgress(
  siteMove: SiteMove,
  flags: SiteFlags,
): Promise<string | (Record<"voters" | "waiting", string[]> & { readonly revision: number })> {
  return withClient(flags, async (client) => {
    // Use a linearizable read to check that the cluster serves requests. A status request would not do,
    // because it is answered by one particular member, the gateway's home member.
    const { clusterId, revision } = (await client.range("site", { countOnly: true })).header;
    if (clusterId !== siteMove.clusterId) return "the former cluster still answers";
    const members = await client.members();
    const voters = members
      .filter(({ isLearner }) => !isLearner)
      .map(({ name }) => name)
      .sort();
    const isSwitchover = siteMove.source === "";
    if (isSwitchover && voters.some((name) => !siteMove.voters.includes(name)))
      return "the former voters still vote";
    const membersAwaitingVote = siteMove.voters.filter((name) => !voters.includes(name));
    // The source of a failover (the member whose data the new cluster starts from) may be at the old site,
    // and must then lose its vote.
    if (
      membersAwaitingVote.length === 0 &&
      voters.includes(siteMove.source) &&
      !siteMove.voters.includes(siteMove.source)
    )
      return `${siteMove.source} still votes`;
    return { revision, voters, waiting: membersAwaitingVote };
  });
}

/**
 * Prints progress messages. With `-w json` they go to standard error, so that standard output has only the
 * result.
 */
function printLines({ writeOut }: SiteFlags, ...lines: readonly string[]): void {
  (writeOut === "json" ? process.stderr : process.stdout).write(textLines(lines.map(printable)));
}
