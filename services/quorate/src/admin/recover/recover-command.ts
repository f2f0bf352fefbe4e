import { useS3Files } from "@quorate/backup";
import { pause } from "@quorate/base";
import {
  BACKUP_COPY_NAME,
  planRecovery,
  type RecoveryResponses,
  type RecoveryInput,
  type RecoveryQuery,
  type RecoveryStep,
  type Survey,
} from "@quorate/lifecycle";
import { dataDirectoryHandle } from "@quorate/member-directory";
import { RESTORED_REVISION_MAX, revisionAfterFailover } from "@quorate/restore";
import { Command } from "commander";
import type { ConnectionFlags } from "../../connection/cluster-address";
import { confirm } from "../../terminal/confirm";
import { parsePositiveCount } from "../../terminal/whole-number";
import { HISTORY_HELP } from "../restore/restore-flags";
import { keepSide, makeNewCluster } from "./carry-out-plan";
import {
  becomeOwnerOfAll,
  resolveDataDirectories,
  readRecoveryDirectory,
  findWitnessS3Files,
} from "./directories";
import { findBackups, type BackupFlags, type FoundBackup } from "./find-backups";
import { finishRecovery } from "./finish-recovery";
import { setExpectedVoters } from "./former-voters";
import { RECOVERY_NEXT_STEPS_TEXT, planLines, printLines } from "./plan-lines";
import { refusalError } from "./refusal-error";
import { surveyClusterCopies, surveyLines } from "./survey";
import { awaitNextNote, readWitness, WITNESS_WATCH_MS } from "./witness-reading";

interface RecoverFlags extends Omit<ConnectionFlags, "dataDir">, BackupFlags {
  readonly dataDir?: readonly string[];
  readonly name?: string;
  /** The name of the copy to recover from: a member's name, or that of the backup. */
  readonly use?: string;
  readonly bumpRevision?: string;
  readonly voters?: string;
  /** Ends a split brain by keeping this machine's side. */
  readonly keep?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

const CONFIRMATION_PROMPTS = {
  "keep-side": "Keep this side? Type yes: ",
  "new-cluster": "Recover the cluster? Type yes: ",
};
/** How long members take to notice that their leader has lost its majority: up to two election timeouts. */
const LEADER_LOSS_DETECTION_MS = 3000;

/**
 * Builds `quorate recover`, which rebuilds the cluster from the most up-to-date replica or backup after a
 * permanent quorum loss.
 */
export function recoverCommand(): Command {
  return new Command("recover")
    .description(
      "disaster recovery after quorum loss or a split brain: rebuild the cluster from the most up-to-date replica or backup; asks first",
    )
    .option(
      "--data-dir <dir>",
      "data directory of a running or stopped member or raft-node; may be repeated (ETCD_DATA_DIR, *.quorate, /var/lib/quorate/member)",
      (dir: string, others: readonly string[] | undefined) => [...(others ?? []), dir],
    )
    .option("--from <url>", "store of the backups (the one that the member remembers)")
    .option("--cluster-of <name>", "name of the cluster that was backed up (the members' cluster name)")
    .option("--history <id>", HISTORY_HELP)
    .option("--backup <id>", "look at this backup (the newest)")
    .option(
      "--encryption-key-file <file>",
      "file with the key of the backups (the one that the member remembers)",
    )
    .option(
      "--name <name>",
      "the member that gets the backup, if its data directory is empty (env ETCD_NAME)",
    )
    .option(
      "--use <name>",
      `take the copy of this member, or "${BACKUP_COPY_NAME}", even if it is not the most up-to-date, or another one can't be read`,
    )
    .option(
      "--bump-revision <count>",
      "raise the revision by this number; without it, the clock decides the jump",
    )
    .option(
      "--voters <count>",
      "recover nothing, but let a recovered cluster count as whole with this many voters",
    )
    .option(
      "--keep",
      "keep this side of a split brain, or cancel a failover, and give up the other side's writes",
    )
    .option("--dry-run", "only show the copies, and what would be done")
    .option("--yes", "don't ask")
    .option("--user <name[:password]>", "user for asking other members at their client addresses")
    .option(
      "--cacert <file>",
      "file with the CA of the certificates at the other members' client addresses (env ETCDCTL_CACERT)",
    )
    .option("--cert <file>", "file with this user's certificate (env ETCDCTL_CERT)")
    .option("--key <file>", "file with the key of that certificate (env ETCDCTL_KEY)")
    .option(
      "--nats-url <urls>",
      "brokers at which to ask the others, if the raft-node here is stopped (env QUORATE_NATS_URL)",
    )
    .option("--broker-credentials <file>", "file with an administrator's secret for those brokers")
    .option("--timeout <seconds>", "longest wait for an answer from another member (5)")
    .action(recover);
}

async function recover(flags: RecoverFlags): Promise<void> {
  const directories = resolveDataDirectories(flags.dataDir);
  await becomeOwnerOfAll(directories, flags);
  if (flags.voters !== undefined)
    return printLines(
      setExpectedVoters(
        directories.map(dataDirectoryHandle),
        parsePositiveCount("--voters", flags.voters),
        flags.dryRun === true,
      ),
    );
  await using cleanupStack = new AsyncDisposableStack();
  await new RecoveryRunner(directories, flags, cleanupStack).run();
}

/**
 * Does the I/O for the pure function `planRecovery`: gathers the inputs that the function requests, prints
 * the plan, asks for confirmation, and carries out the recovery.
 */
class RecoveryRunner {
  readonly #printedSurveysAndPlans = new Set<object>();
  /** The backups that were found. They are searched only once. */
  #backups: FoundBackup[] | undefined;
  #hasLoadedWitnessCredentials = false;

  constructor(
    private readonly directories: readonly string[],
    private readonly flags: RecoverFlags,
    /** Holds the resources that must stay open until the recovery has ended. */
    private readonly stack: AsyncDisposableStack,
  ) {}

  async run(): Promise<void> {
    const { directories, flags } = this;
    const options = {
      ...flags,
      name: flags.name ?? process.env["ETCD_NAME"],
      bumpRevision:
        flags.bumpRevision === undefined
          ? undefined
          : parsePositiveCount("--bump-revision", flags.bumpRevision, RESTORED_REVISION_MAX),
    };
    const revisionAfterRecovery = (newestRevision: number): number =>
      revisionAfterFailover(newestRevision, Date.now());
    let gatheredInput: Pick<RecoveryInput, "responses" | "confirmedPlan"> = { responses: {} };
    for (;;) {
      const step: RecoveryStep = planRecovery({
        ...gatheredInput,
        options,
        revisionAfter: revisionAfterRecovery,
        directories: directories.map(readRecoveryDirectory),
      });
      this.#printSurveyAndPlan(step);
      if (step.kind === "ask")
        gatheredInput = {
          ...gatheredInput,
          responses: { ...gatheredInput.responses, ...(await this.#gatherResponses(step.query)) },
        };
      else if (step.kind === "confirm") {
        if (flags.yes !== true) await confirm(CONFIRMATION_PROMPTS[step.plan.kind]);
        gatheredInput = { responses: {}, confirmedPlan: step.plan };
      } else return await this.#runFinalStep(step);
    }
  }

  #printSurveyAndPlan({ survey, plan }: RecoveryStep): void {
    if (survey !== undefined && !this.#printedSurveysAndPlans.has(survey)) printLines(...surveyLines(survey));
    if (plan !== undefined && !this.#printedSurveysAndPlans.has(plan)) printLines(...planLines(plan));
    for (const surveyOrPlan of [survey, plan])
      if (surveyOrPlan !== undefined) this.#printedSurveysAndPlans.add(surveyOrPlan);
  }

  async #gatherResponses(query: RecoveryQuery): Promise<RecoveryResponses> {
    switch (query.about) {
      case "survey":
        return { survey: await this.#surveyDataCopies() };
      case "laterSurvey":
        await pause(LEADER_LOSS_DETECTION_MS);
        return { laterSurvey: await this.#surveyDataCopies() };
      case "witness":
        if (!this.#hasLoadedWitnessCredentials)
          this.stack.use(await useS3Files(findWitnessS3Files(query.directory.path)));
        this.#hasLoadedWitnessCredentials = true;
        return { witness: await readWitness(query.survey) };
      case "laterWitness":
        printLines(
          `Watching the witness for ${WITNESS_WATCH_MS / 1000} s, to make sure that the other voters don't run.`,
        );
        return { laterWitness: await awaitNextNote(query.before, query.survey) };
    }
  }

  async #surveyDataCopies(): Promise<Survey> {
    const { dataDir: _, keep = false, ...connectionFlags } = this.flags;
    this.#backups ??= await findBackups(this.directories, this.flags, this.stack);
    return await surveyClusterCopies(this.directories, this.#backups, connectionFlags, keep);
  }

  async #runFinalStep(step: Exclude<RecoveryStep, { readonly kind: "ask" | "confirm" }>): Promise<void> {
    switch (step.kind) {
      case "refuse":
        throw refusalError(step.refusal, this.flags.keep === true);
      case "finish":
        return await finishEarlierRecovery(step.directory.path, this.flags.dryRun === true);
      case "end-dry-run":
        return printLines("This was a dry run. Nothing was changed.");
      case "order": {
        const { plan } = step;
        if (plan.kind === "keep-side") return await keepSide(plan);
        return await makeNewCluster(
          plan,
          this.#backups?.find(({ copy }) => copy?.where === plan.chosen.where)?.point,
        );
      }
    }
  }
}

async function finishEarlierRecovery(directory: string, isDryRun: boolean): Promise<void> {
  printLines(`A recovery in ${directory} was confirmed, and has not finished.`);
  if (isDryRun) return printLines("Without --dry-run, the command finishes it.");
  printLines("It goes on now, with the copy that was chosen then.");
  await finishRecovery(dataDirectoryHandle(directory));
  printLines(`Recovered: the member in ${directory} is the cluster now.`, RECOVERY_NEXT_STEPS_TEXT);
}
