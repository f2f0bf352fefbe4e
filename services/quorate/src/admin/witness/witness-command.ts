import { pause, printable, systemClock } from "@quorate/base";
import type { QuorateClient } from "@quorate/client";
import {
  isShownAsVoter,
  summarizeWitness,
  witnessProblem,
  witnessText,
  type Overview,
} from "@quorate/inspection";
import { Command } from "commander";
import { clusterCommand, type OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, textLines } from "../../output/output-format";
import { CommandError } from "../../terminal/command-error";

/**
 * The timeout for setting, moving or removing the witness. It is long, because the voters first test the new
 * object store, which may take a minute.
 */
const WITNESS_CHANGE_TIMEOUT_MS = 90_000;
/**
 * How long the command waits for a witness change to take effect. The voters need only a few round trips to
 * learn of the change and to read the witness's object in the new store.
 */
const TAKE_EFFECT_TIMEOUT_MS = 5000;
const POLL_INTERVAL_MS = 100;

/**
 * Builds `quorate witness`, which shows, sets, moves and removes the witness (an object store that breaks
 * ties between two halves of the voters).
 */
export function witnessCommand(): Command {
  return (
    new Command("witness")
      .description(
        "show or change the witness, a tie-breaker that keeps the cluster available when half of its voters are lost",
      )
      // Reject an invalid `--write-out` format before the command changes anything.
      .hook("preAction", (_witness, command) => void parseOutputFormat(command.opts<OutputFlags>().writeOut))
      .addCommand(
        clusterCommand("show")
          .description("show the witness, and whether it provides fault tolerance now")
          .action(showWitness),
        {
          isDefault: true,
        },
      )
      .addCommand(
        clusterCommand("set")
          .alias("move")
          .description("test a store with all voters, and set the witness or move it there")
          .argument("<address>", "s3://BUCKET/PREFIX or file:///DIRECTORY, as the members reach it")
          .action((address: string, flags: OutputFlags) =>
            changeWitness(flags, ({ membership }, timeoutMs) =>
              membership.setWitness(address, { timeoutMs }),
            ),
          ),
      )
      .addCommand(
        clusterCommand("remove")
          .description("remove the witness, so that writes need a majority again")
          .action((flags: OutputFlags) =>
            changeWitness(flags, ({ membership }, timeoutMs) => membership.removeWitness({ timeoutMs })),
          ),
      )
  );
}

async function showWitness(flags: OutputFlags): Promise<void> {
  printWitness(
    await withClient({ ...flags, healthIsEnough: true }, ({ inspection }) => inspection.overview()),
    flags,
  );
}

async function changeWitness(
  flags: OutputFlags,
  requestChange: (client: QuorateClient, timeoutMs: number) => Promise<void>,
): Promise<void> {
  const overview = await withClient(flags, async (client) => {
    // Listing the members fails quickly if there is no leader. Without this check, the request to change the
    // witness would wait for its whole long timeout.
    await client.members();
    await requestChange(client, WITNESS_CHANGE_TIMEOUT_MS);
    for (const deadline = systemClock.now() + TAKE_EFFECT_TIMEOUT_MS; ; await pause(POLL_INTERVAL_MS)) {
      const currentOverview = await client.inspection.overview();
      const { state, faults = [] } = summarizeWitness(currentOverview.members) ?? {};
      const isChanging = (state === "changing" || state === "unknown") && faults.length === 0;
      if (!isChanging || systemClock.now() >= deadline) return currentOverview;
    }
  });
  printWitness(overview, flags);
}

function printWitness({ members }: Overview, { writeOut }: OutputFlags): void {
  const witness = summarizeWitness(members);
  if (!members.some((member) => isShownAsVoter(member) && member.state !== undefined))
    throw new CommandError("No voter answers, and only voters know the witness. Run `quorate doctor`.");
  if (writeOut === "json") return void process.stdout.write(`${JSON.stringify(witness ?? {})}\n`);
  const problem = witnessProblem(members);
  const lines =
    witness === undefined
      ? ["The cluster has no witness."]
      : [
          `${witness.address}: ${problem?.text ?? witnessText(witness, members)}.`,
          problem?.remedy ?? [],
        ].flat();
  process.stdout.write(textLines(lines.map(printable)));
}
