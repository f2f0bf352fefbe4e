/** `quorate undelete --as-of`: puts keys back as they were at a time or a revision. */
import { textOf } from "@quorate/base";
import { prefix, QuorateError, type QuorateClient } from "@quorate/client";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import type { OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { parseOutputFormat, textLine, type OutputFormat } from "../../output/output-format";
import { printParts } from "../../output/print-parts";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { ProgressLine } from "../../terminal/progress-line";
import { givenWords } from "../../terminal/word-bytes";
import { timeText } from "../restore/point-notes";
import type { BackupChoice } from "../restore/restore-flags";
import { momentOf } from "./as-of";
import { conflictWarnings } from "./conflicts";
import { backupsOf } from "./find-backups";
import { deletionWarning, isNamespaceName, KUBERNETES_PREFIX, placeInNamespace } from "./kubernetes-objects";
import { requireWritableKeys } from "./long-keys";
import { namespaceNotes, type Namespace } from "./namespace-notes";
import { currentHeader, pastKeys, type KeySelection, type PastKeys } from "./past-keys";
import { pinnedMoment, planName, planNamed } from "./plan-name";
import { checkResult } from "./result-check";
import { takeBackCommand } from "./take-back";
import { keysText } from "./undelete-writes";
import { namesOf, orderWarnings, renderPlan, summaryOf } from "./undo-output";
import { planUndo, type UndoPlan } from "./undo-plan";
import { isWrite, type UndoStep } from "./undo-step";
import { carryOut } from "./undo-writes";
import { ValueSpool } from "./value-spool";
import { writeOrder, type WriteOrder } from "./write-order";

export interface UndoFlags extends OutputFlags, KeyFlags, Partial<BackupChoice> {
  readonly asOf: string;
  readonly kubernetesNamespace?: string;
  readonly plan?: string;
  readonly replace?: readonly string[];
  readonly rev?: string;
  readonly yes?: boolean;
}

/** A write that takes longer than so many milliseconds is mentioned, because its retries may take minutes. */
const SLOW_WRITE_MS = 5000;

/** @param key With `--kubernetes-namespace` it is the API server's prefix, and may be missing. */
export async function undo(key: Uint8Array | undefined, flags: UndoFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  if ((flags.rev ?? flags.backup ?? flags.toRevision ?? flags.toTime) !== undefined)
    throw usageError("--as-of chooses the state, so leave out --rev, --backup, --to-revision and --to-time.");
  const namespace = namespaceOf(key, flags);
  const selection = namespace ? keysOf(namespace) : { range: keyRange(key!, flags) };
  const replaced = flags.replace ?? [];
  if (replaced.includes(""))
    throw usageError("--replace needs a prefix of keys, such as /registry/configmaps/shop/.");
  const moment = pinnedMoment(momentOf(flags.asOf), flags.plan);
  await withClient(flags, async (client, { cluster }) => {
    const { clusterId } = await currentHeader(selection, client);
    const asked = { range: selection.range, namespace: namespace?.name, moment, replaced, clusterId };
    const earlier = flags.plan === undefined ? undefined : planNamed(flags.plan, asked);
    const isUnseen = earlier?.isUnseen ?? flags.yes === true;
    if ("time" in moment) process.stderr.write(textLine(`Going back to ${timeText(moment.time)}.`));
    const request = {
      moment: earlier?.source === "history" && !isUnseen ? { revision: earlier.pastRevision } : moment,
      selection,
      hasBackups: flags.from !== undefined,
      needsBackups: earlier?.source === "backups" || (flags.clusterOf ?? flags.history) !== undefined,
      findBackups: (why: string) => backupsOf(flags, cluster, why),
    };
    const past = await pastKeys(request, client);
    const wish = {
      ...{ selection, replaced, kubernetesPrefix: namespace?.prefix, earlierPlanAt: earlier?.plannedAt },
      isUnseen,
    };
    using spool = new ValueSpool();
    const plan = await planUndo(past, wish, client, spool).catch(explainCompaction);
    if (earlier !== undefined && plan.pastRevision !== earlier.pastRevision)
      throw new CommandError(
        `--as-of doesn't lead to revision ${earlier.pastRevision} of that plan. Nothing was changed. Leave --plan out.`,
      );
    const name = planName(
      { ...plan, source: past.source, isUnseen: plan.steps.some(({ action }) => action === "uncertain") },
      asked,
    );
    const order = writeOrder(plan.steps);
    await show(plan, past, { name, format, namespace, flags }, client);
    for (const warning of orderWarnings(order)) printWarning(warning);
    if (flags.yes === true) await carryOutAndCheck(plan, order, name, client);
  });
}

/** @throws {CommandError} Some keys are not as they were. */
async function carryOutAndCheck(
  plan: UndoPlan,
  order: WriteOrder,
  name: string,
  client: QuorateClient,
): Promise<void> {
  const { steps, revisionBefore } = plan;
  await requireWritableKeys(
    steps.filter(isWrite).map(({ past }) => past),
    client,
  );
  const say = (line: string): void => void process.stderr.write(textLine(line));
  if (steps.some(isWrite)) say(`To take this undo back: ${takeBackCommand(givenWords(), revisionBefore)}`);
  if (steps.some(({ action }) => action === "create"))
    say(
      `That leaves the keys which it creates. Delete those with ${steps.some(({ object }) => object) ? "kubectl delete" : "quorate del"}.`,
    );
  const done = [...steps.filter((step) => !isWrite(step)), ...(await write(order, name, client))];
  say(`${keysText(done.filter(isWrite).length)} came back.`);
  const remedy =
    "Run the command without --plan and --yes for a new plan. If the objects were marked for deletion, choose an earlier --as-of. " +
    "Before you remove a replacement, check what belongs to it: a claim may take its volume with it.";
  await checkResult([...plan.resumed, ...done], client, remedy);
  const [changed, uncertain] = (["changed", "uncertain"] as const).map((wanted) =>
    done.filter(({ action }) => action === wanted),
  ) as [UndoStep[], UndoStep[]];
  const held = done.filter(({ action }) => ["anew", "orphan", "harmful"].includes(action));
  if (held.length > 0) printWarning(`${keysText(held.length)} didn't come back: ${namesOf(held)}`);
  if (changed.length > 0)
    throw new CommandError(
      `Left alone ${keysText(changed.length)} that changed after the plan, such as ${changed[0]!.past.keyText}. For a new plan, run the command without --plan and --yes.`,
    );
  if (uncertain.length > 0)
    throw new CommandError(
      `Left alone ${keysText(uncertain.length)} that may have had a later value at that time: ${namesOf(uncertain)}. ` +
        "Give a revision to --as-of, or run the command without --yes, and carry out its plan with --plan.",
    );
}

/** @throws {CommandError} The cluster has failed, perhaps after some of the writes. */
async function write(order: WriteOrder, name: string, client: QuorateClient): Promise<UndoStep[]> {
  const slow = setTimeout(
    () => process.stderr.write(textLine("The cluster is slow to answer. Still trying ...")),
    SLOW_WRITE_MS,
  );
  const [line, total] = [new ProgressLine(process.stderr), order.stages.flat(2).length];
  const progress = (keys: number): void => {
    slow.refresh();
    line.add("written", keys, total);
  };
  try {
    return await carryOut(order, client, progress).finally(() => line.end());
  } catch (error) {
    if (error instanceof QuorateError) {
      const how = error.code === "PERMISSION_DENIED" ? "as a user who may write them, and with" : "with";
      process.stderr.write(
        textLine(`Some keys may be back already. To finish, repeat the command ${how}: --plan ${name}`),
      );
    }
    throw error;
  } finally {
    clearTimeout(slow);
  }
}

function namespaceOf(key: Uint8Array | undefined, flags: UndoFlags): Namespace | undefined {
  const { kubernetesNamespace: name } = flags;
  if (name === undefined) return undefined;
  if (!isNamespaceName(name)) throw usageError(`"${name}" is not the name of a Kubernetes namespace.`);
  if (flags.fromKey === true || flags.rangeEnd !== undefined)
    throw usageError("--kubernetes-namespace chooses the keys, so leave out --from-key and --range-end.");
  return { name, prefix: key?.length ? textOf(key).replace(/\/?$/, "/") : KUBERNETES_PREFIX };
}

function keysOf(namespace: Namespace): KeySelection {
  return {
    range: prefix(namespace.prefix),
    has: (key) => placeInNamespace(textOf(key).slice(namespace.prefix.length), namespace.name) !== undefined,
  };
}

function explainCompaction(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== "OUT_OF_RANGE") throw error;
  throw new CommandError(
    "The history was compacted while it was read. Nothing was changed. Repeat the command.",
  );
}

async function show(
  plan: UndoPlan,
  { source, notes }: PastKeys,
  {
    name,
    format,
    namespace,
    flags,
  }: {
    readonly name: string;
    readonly format: OutputFormat;
    readonly namespace: Namespace | undefined;
    readonly flags: UndoFlags;
  },
  client: QuorateClient,
): Promise<void> {
  const { steps, unchanged } = plan;
  await printParts(renderPlan(plan, name, format));
  const writes = steps.filter(isWrite);
  const lines = [
    ...notes,
    ...summaryOf(plan, source),
    ...(namespace ? await namespaceNotes(namespace, steps, client) : []),
  ];
  for (const start of flags.replace ?? [])
    if (!steps.some(({ past }) => past.keyText.startsWith(start)))
      lines.push(`--replace ${start} has no effect: no key of the plan begins with it.`);
  if (steps.length + unchanged === 0)
    lines.push(
      namespace
        ? `No key below ${namespace.prefix} belonged to ${namespace.name} then. Check the name, or choose an earlier --as-of. If the API server has another --etcd-prefix, give it as the key.`
        : `No such key existed then.${flags.prefix === true ? "" : " For all keys that begin with it, add --prefix."}`,
    );
  if (writes.length > 0)
    lines.push(
      flags.yes === true
        ? `If this is interrupted, repeat it with: --plan ${name}`
        : `Keys that change from now on are left alone if you carry out this plan with: --yes --plan ${name}`,
    );
  for (const line of lines) process.stderr.write(textLine(line));
  const warning = deletionWarning(
    writes.map(({ past }) => past),
    "If that deletion is the mistake, choose an earlier --as-of",
  );
  for (const text of [warning ?? [], await conflictWarnings(writes, client)].flat()) printWarning(text);
}
