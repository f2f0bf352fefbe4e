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

const POLL_MS = 300;
const FINISH_TIMEOUT_MS = 90_000;

/** `quorate site`: moves the votes to a site of standbys. */
export function siteCommand(): Command {
  return (
    new Command("site")
      .description("switch over or fail over to a standby site")
      // A wrong format must be refused before anything is changed.
      .hook("preAction", (_site, command) => void parseOutputFormat(command.opts<SiteFlags>().writeOut))
      .addCommand(
        clusterCommand("switch")
          .description(
            "planned switchover, while both sites are up: give these sites the votes, and make the other voters standbys",
          )
          .argument("<site...>", "one or several, as --site names them")
          .option("--dry-run", "only show what would be done")
          .action(switchTo),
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

async function switchTo(sites: readonly string[], flags: SiteFlags): Promise<void> {
  const move = await withClient(flags, ({ membership }) =>
    membership.switchSite({ site: sites.join(), dryRun: flags.dryRun }),
  );
  printLines(flags, ...move.notes);
  await finish(move, flags);
}

async function failOver(site: string | undefined, flags: SiteFlags): Promise<void> {
  const requestFailover = (choice: SiteChoice): Promise<SiteMove> =>
    withClient({ ...flags, healthIsEnough: true }, ({ membership }) => membership.failOver(choice));
  const needsConfirmation = flags.yes !== true && flags.dryRun !== true;
  const plan = await requestFailover({ site, dryRun: needsConfirmation || flags.dryRun });
  printLines(flags, ...plan.notes);
  if (!needsConfirmation) return await finish(plan, flags);
  if (plan.source === "")
    throw new CommandError(
      "The cluster lives, so nothing was changed. `quorate site switch` moves the votes without a loss.",
    );
  await confirm(`Is the other site lost, and shall site ${plan.site} take over? Type yes: `);
  const move = await requestFailover({ site: plan.site, source: plan.source });
  // Members may have joined or left while the prompt was open, so print the remarks that are new.
  printLines(flags, ...move.notes.filter((remark) => !plan.notes.includes(remark)));
  await finish(move, flags);
}

async function finish(move: SiteMove, flags: SiteFlags): Promise<void> {
  if (flags.dryRun === true) printLines(flags, "This was a dry run. Nothing was changed.");
  else await awaitVotes(move, flags);
  if (flags.writeOut === "json")
    process.stdout.write(`${JSON.stringify({ ...move, clusterId: hexId(move.clusterId) })}\n`);
}

async function awaitVotes(move: SiteMove, flags: SiteFlags): Promise<void> {
  printLines(
    flags,
    `Waiting for ${move.source || `site ${move.site}`} to serve. The change goes on if you stop this command.`,
  );
  const deadline = systemClock.now() + FINISH_TIMEOUT_MS;
  let hasServed = false;
  let obstacle = "";
  for (; systemClock.now() < deadline; await pause(POLL_MS)) {
    // After a failover the members restart, so each poll needs a new connection.
    const progress = await checkProgress(move, flags).catch(messageOf);
    if (typeof progress === "string") {
      obstacle = progress;
      continue;
    }
    if (!hasServed) printLines(flags, `Site ${move.site} serves, at revision ${progress.revision}.`);
    hasServed = true;
    if (progress.waiting.length === 0)
      return printLines(flags, `Done. The voters are ${progress.voters.join(", ")}.`);
    obstacle = `these members have no vote yet: ${progress.waiting.join(", ")}`;
  }
  throw new CommandError(
    `The change has begun, but has not finished within ${FINISH_TIMEOUT_MS / 1000} s (${obstacle}). \`quorate doctor\` and the logs of the members say why. ` +
      (move.source === ""
        ? "If a site was lost in the middle of the switch, run `quorate site failover` at the other one."
        : `If ${move.source} has stopped, start it. If it is lost, run this command again.`),
  );
}

/**
 * Checks how far the move of the votes has got.
 *
 * @returns The voters and those still waiting, or a text that says why the site doesn't serve yet.
 */
function checkProgress(
  move: SiteMove,
  flags: SiteFlags,
): Promise<string | (Record<"voters" | "waiting", string[]> & { readonly revision: number })> {
  return withClient(flags, async (client) => {
    // A linearizable read shows that the cluster serves. Unlike the status, it doesn't need the gateway's own
    // member.
    const { clusterId, revision } = (await client.range("site", { countOnly: true })).header;
    if (clusterId !== move.clusterId) return "the former cluster still answers";
    const members = await client.members();
    const voters = members
      .filter(({ isLearner }) => !isLearner)
      .map(({ name }) => name)
      .sort();
    const isSwitch = move.source === "";
    if (isSwitch && voters.some((name) => !move.voters.includes(name))) return "the former voters still vote";
    const waiting = move.voters.filter((name) => !voters.includes(name));
    // The source of a failover may be at the old site.
    if (waiting.length === 0 && voters.includes(move.source) && !move.voters.includes(move.source))
      return `${move.source} still votes`;
    return { revision, voters, waiting };
  });
}

/**
 * Prints progress messages. With `-w json` they go to standard error, so that standard output has only the
 * result.
 */
function printLines({ writeOut }: SiteFlags, ...lines: readonly string[]): void {
  (writeOut === "json" ? process.stderr : process.stdout).write(textLines(lines.map(printable)));
}
