import { useS3Files } from "@quorate/backup";
import { pause } from "@quorate/base";
import {
  BACKUP,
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
import { countOf } from "../../terminal/whole-number";
import { HISTORY_HELP } from "../restore/restore-flags";
import { keepSide, makeNewCluster } from "./carry-out-plan";
import { becomeOwnerOfAll, resolveDataDirectories, readDirectory, witnessFilesOf } from "./directories";
import { findBackups, type BackupFlags, type FoundBackup } from "./find-backups";
import { finishRecovery } from "./finish-recovery";
import { setExpectedVoters } from "./former-voters";
import { NEXT_STEPS, planLines, printLines } from "./plan-lines";
import { refusalError } from "./refusal-error";
import { survey, surveyLines } from "./survey";
import { awaitNextNote, readWitness, WITNESS_WATCH_MS } from "./witness-reading";

interface RecoverFlags extends Omit<ConnectionFlags, "dataDir">, BackupFlags {
  readonly dataDir?: readonly string[];
  readonly name?: string;
  readonly use?: string;
  readonly bumpRevision?: string;
  readonly voters?: string;
  readonly keep?: boolean;
  readonly yes?: boolean;
  readonly dryRun?: boolean;
}

const PROMPTS = {
  "keep-side": "Keep this side? Type yes: ",
  "new-cluster": "Recover the cluster? Type yes: ",
};
/** Members notice within two election timeouts that their leader has lost its majority. */
const LEADER_LOSS_MS = 3000;

/**
 * Builds `quorate recover`, which rebuilds the cluster from the most up-to-date copy after a permanent quorum
 * loss.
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
      `take the copy of this member, or "${BACKUP}", even if it is not the most up-to-date, or another one can't be read`,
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
        countOf("--voters", flags.voters),
        flags.dryRun === true,
      ),
    );
  await using stack = new AsyncDisposableStack();
  await new RecoveryRunner(directories, flags, stack).run();
}

/**
 * Drives the pure `planRecovery`: gathers the inputs that it requests, prints, prompts, and carries out the
 * recovery intent.
 */
class RecoveryRunner {
  readonly #alreadyPrinted = new Set<object>();
  #backups: FoundBackup[] | undefined;
  #hasWitnessFiles = false;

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
          : countOf("--bump-revision", flags.bumpRevision, RESTORED_REVISION_MAX),
    };
    const revisionAfter = (newest: number): number => revisionAfterFailover(newest, Date.now());
    let gathered: Pick<RecoveryInput, "responses" | "confirmedPlan"> = { responses: {} };
    for (;;) {
      const step: RecoveryStep = planRecovery({
        ...gathered,
        options,
        revisionAfter,
        directories: directories.map(readDirectory),
      });
      this.#show(step);
      if (step.kind === "ask")
        gathered = { ...gathered, responses: { ...gathered.responses, ...(await this.#gather(step.query)) } };
      else if (step.kind === "confirm") {
        if (flags.yes !== true) await confirm(PROMPTS[step.plan.kind]);
        gathered = { responses: {}, confirmedPlan: step.plan };
      } else return await this.#runFinalStep(step);
    }
  }

  #show({ survey, plan }: RecoveryStep): void {
    if (survey !== undefined && !this.#alreadyPrinted.has(survey)) printLines(...surveyLines(survey));
    if (plan !== undefined && !this.#alreadyPrinted.has(plan)) printLines(...planLines(plan));
    for (const printed of [survey, plan]) if (printed !== undefined) this.#alreadyPrinted.add(printed);
  }

  async #gather(question: RecoveryQuery): Promise<RecoveryResponses> {
    switch (question.about) {
      case "survey":
        return { survey: await this.#survey() };
      case "laterSurvey":
        await pause(LEADER_LOSS_MS);
        return { laterSurvey: await this.#survey() };
      case "witness":
        if (!this.#hasWitnessFiles) this.stack.use(await useS3Files(witnessFilesOf(question.directory.path)));
        this.#hasWitnessFiles = true;
        return { witness: await readWitness(question.survey) };
      case "laterWitness":
        printLines(
          `Watching the witness for ${WITNESS_WATCH_MS / 1000} s, to make sure that the other voters don't run.`,
        );
        return { laterWitness: await awaitNextNote(question.before, question.survey) };
    }
  }

  async #survey(): Promise<Survey> {
    const { dataDir: _, keep = false, ...connection } = this.flags;
    this.#backups ??= await findBackups(this.directories, this.flags, this.stack);
    return await survey(this.directories, this.#backups, connection, keep);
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
  printLines(`Recovered: the member in ${directory} is the cluster now.`, NEXT_STEPS);
}
