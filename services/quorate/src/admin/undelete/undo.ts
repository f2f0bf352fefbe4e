/**
 * Runs `quorate undelete`. The old values come from the cluster's history, the backups or a snapshot. The
 * command restores either the deleted keys, or all selected keys as they were at some time. It makes a plan,
 * shows it, writes it if the user has confirmed it, and checks the result.
 */
import { decodeUtf8 } from "@quorate/base";
import { prefix, QuorateError, type QuorateClient } from "@quorate/client";
import { isInNamespace, isNamespaceName, parseRegistryKey, REGISTRY_PREFIX } from "@quorate/kubernetes";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import type { OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { requireQuorum } from "../../connection/retries";
import { parseOutputFormat, textLine } from "../../output/output-format";
import { printChunks } from "../../output/print-chunks";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { ProgressLine } from "../../terminal/progress-line";
import { isoTimeText } from "../../terminal/time-text";
import { parseWholeNumber } from "../../terminal/whole-number";
import { originalArgs } from "../../terminal/arg-bytes";
import type { BackupChoice } from "../restore/restore-flags";
import { parseMoment, type Moment } from "../past/as-of";
import { backupPages } from "../past/backup-pages";
import { findBackupsToRead } from "../past/find-backups";
import { findLastDeletion } from "./last-deletion";
import { requireWritableKeys } from "./long-keys";
import { namespaceWarnings, type KubernetesNamespace } from "./namespace-warnings";
import { currentHeader, type KeySelection } from "../past/cluster-reads";
import { pastKeys, type PastKeys } from "../past/past-keys";
import { pinnedMoment, planName, parsePlanName, type PlanIdentity } from "./plan-name";
import { readUndoPlan, type DetailedUndoPlan } from "./read-plan";
import { checkRestoredObjects } from "./result-check";
import { isSnapshotFile, Snapshot } from "../past/snapshot";
import { requireOwnSnapshot } from "../past/snapshot-origin";
import { revertUndoCommand } from "./revert-undo";
import { requireNoTerminatingNamespace } from "./terminating-namespaces";
import { renderDifferences, renderUndoPlan, planSummaryLines } from "./undo-output";
import { confirmationsOf, isNotRestored, unconfirmedHazards } from "./undo-plan";
import { isWrite, keyCountText, listKeyNames, type UndoStep } from "./undo-step";
import { writeUndo } from "./undo-writes";
import { ValueSpool } from "./value-spool";

export interface UndoFlags extends OutputFlags, KeyFlags, Partial<BackupChoice> {
  readonly kubernetesNamespace?: string;
  readonly plan?: string;
  readonly replace?: readonly string[];
  readonly rerun?: readonly string[];
  readonly confirm?: readonly string[];
  readonly rev?: string;
  readonly showSecrets?: boolean;
  readonly yes?: boolean;
}

/** The part of the request that chooses which past state is read. */
interface PastStateChoice {
  readonly flags: UndoFlags;
  readonly selection: KeySelection;
  readonly namespace: KubernetesNamespace | undefined;
  readonly snapshot: Snapshot | undefined;
  /** The time or revision to go back to. If it is `undefined`, only deleted keys are restored. */
  readonly moment: Moment | undefined;
  /** The earlier plan that `--plan` names. */
  readonly earlierPlan: PlanIdentity | undefined;
}

/**
 * If a write takes longer than this, the command tells the user that it is still trying, because the retries
 * may take minutes.
 */
const SLOW_WRITE_MS = 5000;

/**
 * Plans an undo and prints the plan. With `--yes`, also carries the plan out.
 *
 * @param key The key or prefix to restore. With `--kubernetes-namespace`, this is the API server's key
 *   prefix, and is optional.
 */
export async function runUndo(key: Uint8Array | undefined, flags: UndoFlags): Promise<void> {
  const { asOf, replace: replaced = [], rerun = [], showSecrets } = flags;
  const format = parseOutputFormat(flags.writeOut);
  const namespace = parseNamespace(key, flags);
  const selection = namespace ? namespaceSelection(namespace) : { range: keyRange(key!, flags) };
  const asOfMoment = asOf === undefined ? undefined : pinnedMoment(parseMoment(asOf), flags.plan);
  using snapshot = isSnapshotFile(flags.from) ? await Snapshot.open(flags.from) : undefined;
  const moment = asOfMoment ?? (snapshot && { revision: snapshot.revision });
  await withClient(flags, async (client, { cluster }) => {
    await requireQuorum(client, selection.range);
    const planRequest = moment && {
      range: selection.range,
      namespace: namespace?.name,
      moment,
      replaced,
      rerun,
      clusterId: (await currentHeader(selection, client)).clusterId,
    };
    const earlierPlan =
      planRequest && flags.plan !== undefined ? parsePlanName(flags.plan, planRequest) : undefined;
    const pastStateChoice = { flags, selection, namespace, snapshot, moment, earlierPlan };
    const pastKeys = await readPastKeys(pastStateChoice, client, cluster);
    const undoRequest = {
      selection,
      replaced,
      rerun,
      kubernetesPrefix: namespace?.prefix,
      earlierPlanRevision: earlierPlan?.plannedAt,
      onlyMissing: moment === undefined,
      isUnreviewed: earlierPlan?.isUnreviewed ?? flags.yes === true,
      time: Date.now(),
    };
    using valueSpool = new ValueSpool();
    const plan = await readUndoPlan(pastKeys, undoRequest, client, valueSpool).catch(explainCompaction);
    requireArgumentsMatch(plan, pastKeys, pastStateChoice);
    const isUnreviewed = plan.steps.some(({ action }) => action === "uncertain");
    const nameOfPlan =
      planRequest && planName({ ...plan, source: pastKeys.source, isUnreviewed }, planRequest);
    const viewOptions = { format, showSecrets, name: nameOfPlan, deletions: pastKeys.deletions };
    await printChunks(renderUndoPlan(plan, viewOptions));
    if (format !== "json") await printChunks(renderDifferences(plan.steps, viewOptions), process.stderr);
    const warnings = namespace ? await namespaceWarnings(namespace, plan.steps, client) : [];
    for (const line of [...pastKeys.warnings, ...planSummaryLines(plan, pastKeys, viewOptions), ...warnings])
      printToStderr(line);
    requireKnownDeletions(plan);
    await requireNoTerminatingNamespace(plan.steps, client);
    if (flags.yes === true) await carryOutAndCheck(plan, pastKeys, nameOfPlan, flags, client);
    else printNextSteps(plan, pastKeys, nameOfPlan, flags);
  });
}

async function readPastKeys(
  pastStateChoice: PastStateChoice,
  client: QuorateClient,
  cluster: string | undefined,
): Promise<PastKeys> {
  const { flags, selection, snapshot, moment, earlierPlan } = pastStateChoice;
  const findBackups = (reason: string): Promise<BackupChoice> => findBackupsToRead(flags, cluster, reason);
  if (moment === undefined) {
    const afterRevision = flags.rev === undefined ? undefined : parseWholeNumber("--rev", flags.rev);
    if (flags.from === undefined) return await findLastDeletion(selection.range, afterRevision, client);
    const pages = backupPages({ ...flags, ...(await findBackups("")) }, selection, client);
    return { source: "backups", pages, warnings: [], gaps: [] };
  }
  if (snapshot !== undefined) {
    if ("time" in moment)
      throw usageError(
        "etcd doesn't record when a revision was written. With a snapshot, leave --as-of out, or give a revision.",
      );
    await requireOwnSnapshot(snapshot, selection, client, pastStateChoice.namespace?.prefix);
    return {
      source: "snapshot",
      pages: snapshot.pagesAt(moment.revision, selection),
      warnings: [],
      gaps: [],
    };
  }
  if ("time" in moment) printToStderr(`Going back to ${isoTimeText(moment.time)}.`);
  const request = {
    moment:
      earlierPlan?.source === "history" && !earlierPlan.isUnreviewed
        ? { revision: earlierPlan.pastRevision }
        : moment,
    selection,
    hasBackups: flags.from !== undefined,
    needsBackups: earlierPlan?.source === "backups" || (flags.clusterOf ?? flags.history) !== undefined,
    findBackups,
  };
  return await pastKeys(request, client);
}

/**
 * Checks that the key, the prefixes and the plan name on the command line match what was read from the
 * source.
 *
 * @throws {CommandError} One of them matches nothing.
 */
function requireArgumentsMatch(
  plan: DetailedUndoPlan,
  pastKeys: PastKeys,
  { flags, namespace, earlierPlan }: PastStateChoice,
): void {
  const { pastRevision, steps, unchangedKeyCount, unmatchedPrefixes } = plan;
  if (earlierPlan !== undefined && pastRevision !== earlierPlan.pastRevision)
    throw new CommandError(
      `--as-of doesn't lead to revision ${earlierPlan.pastRevision} of that plan. Nothing was changed. Leave --plan out.`,
    );
  if (steps.length + unchangedKeyCount === 0 && pastKeys.deletions === undefined)
    throw new CommandError(
      namespace
        ? `No key below ${namespace.prefix} belonged to ${namespace.name} at revision ${pastRevision}. Check the name, or go further back. If the API server has another --etcd-prefix, give it as the key.`
        : `No such key existed at revision ${pastRevision}.${flags.prefix === true ? "" : " For all keys that begin with it, add --prefix."}`,
    );
  if (unmatchedPrefixes.length > 0)
    throw new CommandError(
      `No key of this undo begins with ${unmatchedPrefixes[0]}. Nothing was changed. Check --replace and --rerun.`,
    );
}

/**
 * `--plan` promises to leave keys alone that were deleted after the plan was made.
 *
 * @throws {CommandError} The plan creates keys, and the history no longer shows all such deletions.
 */
function requireKnownDeletions({ steps, areLaterDeletionsUnknown }: DetailedUndoPlan): void {
  if (areLaterDeletionsUnknown && steps.some(({ action }) => action === "create"))
    throw new CommandError([
      "That plan is too old: the history no longer shows which keys were deleted after it, so these would come back too.",
      "Nothing was changed. For a new plan, run the command without --plan and --yes.",
    ]);
}

/** Ends a dry run by printing the flags that carry the plan out. */
function printNextSteps(
  plan: DetailedUndoPlan,
  pastKeys: PastKeys,
  planName: string | undefined,
  flags: UndoFlags,
): void {
  const writeCount = plan.steps.filter(isWrite).length;
  const requiredFlagsText = ["--yes", ...missingConfirmFlags(plan, flags)].join(" ");
  for (const line of pastKeys.gaps) printToStderr(line);
  for (const { text } of plan.hazards) printWarning(text);
  if (planName === undefined)
    printToStderr(
      writeCount > 0
        ? `${keyCountText(writeCount)} can come back. Add ${requiredFlagsText} to write them.`
        : "No deleted key can come back.",
    );
  else if (writeCount > 0)
    printToStderr(
      `Keys that change from now on are left alone if you carry out this plan with: ${requiredFlagsText} --plan ${planName}`,
    );
}

function missingConfirmFlags(plan: DetailedUndoPlan, flags: UndoFlags): string[] {
  return confirmationsOf(unconfirmedHazards(plan, flags.confirm)).map(
    (confirmation) => `--confirm ${confirmation}`,
  );
}

/**
 * Writes the plan, and checks the result.
 *
 * @throws {CommandError} An unconfirmed hazard blocks the writes, or not all requested keys were restored.
 */
async function carryOutAndCheck(
  plan: DetailedUndoPlan,
  pastKeys: PastKeys,
  planName: string | undefined,
  flags: UndoFlags,
  client: QuorateClient,
): Promise<void> {
  const hazardMessages = unconfirmedHazards(plan, flags.confirm).map(({ text }) => `${text}.`);
  if (hazardMessages.length > 0)
    throw new CommandError([
      ...hazardMessages,
      `Nothing was changed. When you have dealt with this, add: ${missingConfirmFlags(plan, flags).join(" ")}`,
    ]);
  const writes = plan.steps.filter(isWrite);
  await requireWritableKeys(
    writes.map((step) => step.past),
    client,
  );
  const retryHint = planName === undefined ? "" : ` with: --plan ${planName}`;
  if (writes.length > 0) printToStderr(`If this is interrupted, repeat it${retryHint || "."}`);
  if (planName !== undefined && (writes.some(({ live }) => live) || plan.alreadyWrittenSteps.length > 0))
    printToStderr(
      `To take this undo back: ${revertUndoCommand(originalArgs(), plan.revisionBeforeUndo, pastKeys.source === "snapshot")}`,
    );
  if (writes.some(({ live }) => !live))
    printToStderr(
      `To take back the keys that it creates, delete them with ${writes.some(({ object }) => object) ? "kubectl delete" : "quorate del"}.`,
    );
  const finishedSteps = [
    ...plan.steps.filter((step) => !isWrite(step)),
    ...(await writeWithProgress(plan, retryHint, client)),
  ];
  printToStderr(`${keyCountText(finishedSteps.filter(isWrite).length)} came back.`);
  await checkRestoredObjects([...plan.alreadyWrittenSteps, ...finishedSteps], client);
  // Skipping an object that a Kubernetes controller manages is normally no failure. But if the undo restored
  // no key and found no key unchanged, every skipped key counts as a failure.
  const unrestoredSteps =
    plan.unchangedKeyCount === 0 && !finishedSteps.some(isWrite)
      ? finishedSteps
      : finishedSteps.filter(isNotRestored);
  const failures = [
    ...[...Map.groupBy(unrestoredSteps, ({ action }) => action).values()].map(failureText),
    ...pastKeys.gaps,
  ];
  if (failures.length > 0) throw new CommandError(failures);
}

/**
 * Explains why some keys weren't restored.
 *
 * @param steps Steps that all have the same action.
 */
function failureText(steps: readonly UndoStep[]): string {
  const { action, past } = steps[0]!;
  const countText = keyCountText(steps.length);
  if (action === "changed")
    return `Left alone ${countText} that changed after the plan, such as ${past.keyText}. For a new plan, run the command without --plan and --yes.`;
  const advice =
    action === "uncertain" ? " Give --as-of a revision, or carry out the plan of a dry run with --plan." : "";
  return `${countText} didn't come back (skip-${action}): ${listKeyNames(steps)}.${advice}`;
}

/**
 * Writes the keys of an undo plan, and shows the progress.
 *
 * @param retryHint The end of the message that tells the user how to run the command again, such as " with:
 *   --plan NAME".
 * @throws {QuorateError} A request to the cluster has failed, perhaps after some of the writes.
 */
async function writeWithProgress(
  { order }: DetailedUndoPlan,
  retryHint: string,
  client: QuorateClient,
): Promise<UndoStep[]> {
  const slowWriteTimer = setTimeout(
    () => printToStderr("The cluster is slow to answer. Still trying ..."),
    SLOW_WRITE_MS,
  );
  const progressLine = new ProgressLine(process.stderr);
  const totalKeyCount = order.stages.flat(2).length;
  const onProgress = (keyCount: number): void => {
    slowWriteTimer.refresh();
    progressLine.add("written", keyCount, totalKeyCount);
  };
  try {
    return await writeUndo(order, client, onProgress).finally(() => progressLine.end());
  } catch (error) {
    const userHint =
      error instanceof QuorateError && error.code === "PERMISSION_DENIED"
        ? " as a user who may write them"
        : "";
    printToStderr(
      `Some keys may be back already. To finish, repeat the command${userHint}${retryHint || "."}`,
    );
    throw error;
  } finally {
    clearTimeout(slowWriteTimer);
  }
}

function parseNamespace(key: Uint8Array | undefined, flags: UndoFlags): KubernetesNamespace | undefined {
  const { kubernetesNamespace: name } = flags;
  if (name === undefined) return undefined;
  if (!isNamespaceName(name)) throw usageError(`"${name}" is not the name of a Kubernetes namespace.`);
  if (flags.fromKey === true || flags.rangeEnd !== undefined)
    throw usageError("--kubernetes-namespace chooses the keys, so leave out --from-key and --range-end.");
  return { name, prefix: key?.length ? decodeUtf8(key).replace(/\/?$/, "/") : REGISTRY_PREFIX };
}

function namespaceSelection(namespace: KubernetesNamespace): KeySelection {
  const isKeyInNamespace = (key: Uint8Array): boolean => {
    const registryKey = parseRegistryKey(decodeUtf8(key), namespace.prefix);
    return registryKey !== undefined && isInNamespace(registryKey, namespace.name);
  };
  return { range: prefix(namespace.prefix), has: isKeyInNamespace };
}

function explainCompaction(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== "OUT_OF_RANGE") throw error;
  throw new CommandError(
    "The history was compacted while it was read. Nothing was changed. Repeat the command.",
  );
}

function printToStderr(line: string): void {
  process.stderr.write(textLine(line));
}
