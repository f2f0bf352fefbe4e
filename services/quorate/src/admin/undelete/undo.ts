/** `quorate undelete --as-of`: puts keys back as they were at a time or a revision. */
import { targetAddressOf } from "@quorate/backup-agent";
import { crc32, textOf, utf8 } from "@quorate/base";
import { prefix, QuorateError, type QuorateClient } from "@quorate/client";
import { keyRange, type KeyFlags } from "../../client/range-flags";
import type { OutputFlags } from "../../connection/cluster-command";
import { withClient } from "../../connection/connection";
import { keyValueFields } from "../../output/kv-fields";
import { keyValueJson } from "../../output/kv-json";
import {
  fieldLines,
  jsonLine,
  parseOutputFormat,
  table,
  textLine,
  textLines,
  type OutputFormat,
} from "../../output/output-format";
import { printWarning } from "../../output/print-warning";
import { CommandError, usageError } from "../../terminal/command-error";
import { BrokerConnection } from "../backup/broker-connection";
import { countOf, timeOf, type BackupChoice } from "../restore/restore-flags";
import { deletionWarning, isNamespaceName, KUBERNETES_PREFIX, placeInNamespace } from "./kubernetes-objects";
import { namespaceNotes, type Namespace } from "./namespace-notes";
import { pastKeys, type KeySelection, type Moment, type PastKeys } from "./past-keys";
import { keysText } from "./undelete-writes";
import { isWrite, planUndo, type UndoAction, type UndoPlan, type UndoStep } from "./undo-plan";
import { carryOut } from "./undo-writes";

export interface UndoFlags extends OutputFlags, KeyFlags, Partial<BackupChoice> {
  readonly asOf: string;
  readonly kubernetesNamespace?: string;
  readonly plan?: string;
  readonly rev?: string;
  readonly yes?: boolean;
}

/** A plan's name pins both its revisions, because the history forgets times as they age. It ends with a checksum of the keys and the time. */
const PLAN_NAME =
  /^(?<source>history|backups)-(?<past>[1-9]\d{0,15})-(?<plannedAt>[1-9]\d{0,15})-(?<asked>[0-9a-f]{4})$/;
/** A write that takes longer than so many milliseconds is mentioned, because its retries may take minutes. */
const SLOW_WRITE_MS = 5000;
const ACTION_TEXTS: Readonly<Record<UndoAction, string>> = {
  create: "create",
  overwrite: "overwrite",
  changed: "skip-changed",
  leased: "skip-leased",
};

/** @param key With `--kubernetes-namespace` it is the API server's prefix, and may be missing. */
export async function undo(key: Uint8Array | undefined, flags: UndoFlags): Promise<void> {
  const format = parseOutputFormat(flags.writeOut);
  if ((flags.rev ?? flags.backup ?? flags.toRevision ?? flags.toTime) !== undefined)
    throw usageError("--as-of chooses the state, so leave out --rev, --backup, --to-revision and --to-time.");
  const namespace = namespaceOf(key, flags);
  const selection = namespace ? keysOf(namespace) : { range: keyRange(key!, flags) };
  const moment = momentOf(flags.asOf);
  const asked = checksumOf(selection, namespace, moment);
  const earlier = flags.plan === undefined ? undefined : planNamed(flags.plan, asked);
  await withClient(flags, async (client, { cluster }) => {
    const request = {
      moment: earlier?.source === "history" ? { revision: earlier.past } : moment,
      selection,
      hasBackups: flags.from !== undefined,
      needsBackups: earlier?.source === "backups" || (flags.clusterOf ?? flags.history) !== undefined,
      findBackups: (why: string) => backupsOf(flags, cluster, why),
    };
    const past = await pastKeys(request, client);
    const plan = await planUndo(past.pages, selection, earlier?.plannedAt, client).catch(explainCompaction);
    if (earlier !== undefined && plan.pastRevision !== earlier.past)
      throw new CommandError(
        `--as-of doesn't lead to revision ${earlier.past} of that plan. Nothing was changed. Leave --plan out.`,
      );
    const name = `${past.source}-${plan.pastRevision}-${plan.plannedAt}-${asked}`;
    await show(plan, past, { name, format, namespace, flags }, client);
    if (flags.yes === true) report(await write(plan, name, client));
  });
}

function checksumOf(
  { range: { start, end } }: KeySelection,
  namespace: Namespace | undefined,
  moment: Moment,
): string {
  const asked = JSON.stringify([[...start], end && [...end], namespace?.name, moment]);
  return (crc32(utf8(asked)) & 0xffff).toString(16).padStart(4, "0");
}

/** @throws {CommandError} The cluster has failed, perhaps after some of the writes. */
async function write({ steps }: UndoPlan, name: string, client: QuorateClient): Promise<UndoStep[]> {
  const slow = setTimeout(
    () => process.stderr.write(textLine("The cluster is slow to answer. Still trying ...")),
    SLOW_WRITE_MS,
  );
  try {
    return await carryOut(steps, client, () => slow.refresh());
  } catch (error) {
    if (error instanceof QuorateError)
      process.stderr.write(
        textLine(`Some keys may be back already. To finish, repeat the command with: --plan ${name}`),
      );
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

/** @throws {CommandError} */
export function momentOf(text: string, now = Date.now()): Moment {
  if (/^\d+$/.test(text)) return { revision: countOf("--as-of", text) };
  const time = timeOf("--as-of", text, "a revision, or ");
  // A wrong time zone would otherwise look like a plan with nothing to do.
  if (time > now + 60_000)
    throw usageError(`--as-of ${text} is in the future: it is ${new Date(now).toISOString()} now.`);
  return { time };
}

function planNamed(
  name: string,
  checksum: string,
): {
  readonly source: string;
  readonly past: number;
  readonly plannedAt: number;
} {
  const { source, past, plannedAt, asked } = PLAN_NAME.exec(name)?.groups ?? {};
  if (source === undefined)
    throw usageError(`"${name}" is not the name of a plan. Run the command without --plan to get one.`);
  if (asked !== checksum)
    throw usageError(
      "That plan was made for other keys, or for another --as-of. Nothing was changed. Give the same again, or leave --plan out.",
    );
  return { source, past: Number(past), plannedAt: Number(plannedAt) };
}

/** Without `--from`, the running agent tells where the backups are. */
async function backupsOf(flags: UndoFlags, cluster: string | undefined, why: string): Promise<BackupChoice> {
  const { history, encryptionKeyFile } = flags;
  const clusterOf = flags.clusterOf ?? (flags.from === undefined ? cluster : undefined);
  const from = flags.from ?? (await agentTarget(flags));
  if (from === undefined)
    throw new CommandError(
      `${why}, and no backup agent answers this command. Give a member's --data-dir to reach one, or name the backups: --from DIRECTORY, or --from s3://BUCKET/PREFIX.`,
    );
  process.stderr.write(textLine(`Reading the backups in ${from} ...`));
  return {
    from,
    asOf: flags.asOf,
    ...(clusterOf && { clusterOf }),
    ...(history && { history }),
    ...(encryptionKeyFile && { encryptionKeyFile }),
  };
}

async function agentTarget(flags: OutputFlags): Promise<string | undefined> {
  try {
    await using agents = await BrokerConnection.open(flags);
    return targetAddressOf(await agents.status());
  } catch (error) {
    if (error instanceof CommandError) return undefined;
    throw error;
  }
}

function explainCompaction(error: unknown): never {
  if (!(error instanceof QuorateError) || error.code !== "OUT_OF_RANGE") throw error;
  throw new CommandError(
    "The history was compacted while it was read. Nothing was changed. Repeat the command.",
    1,
    { cause: error },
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
  process.stdout.write(renderPlan(plan, name, format));
  const writes = steps.filter(isWrite);
  const lines = [
    ...notes,
    ...summaryOf(plan, source),
    ...(namespace ? await namespaceNotes(namespace, steps, client) : []),
  ];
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
  if (warning !== undefined) printWarning(warning);
}

export function summaryOf(
  { pastRevision, steps, unchanged, newer, missesDeletions, isOfOtherCluster }: UndoPlan,
  source: PastKeys["source"],
): string[] {
  const count = (action: UndoAction): number => steps.filter((step) => step.action === action).length;
  const [leased, changed] = [count("leased"), count("changed")];
  return [
    `Back to revision ${pastRevision}, from the ${source}: ${keysText(count("create"))} to create, ${count("overwrite")} to overwrite, ${unchanged} unchanged.`,
    ...(isOfOtherCluster
      ? [
          "These backups have another cluster id than this cluster. That is right only if it was restored or recovered since.",
        ]
      : []),
    ...(leased > 0
      ? [`${keysText(leased)} can't come back: the lease has expired, or the key is a place in a lock.`]
      : []),
    ...(changed > 0 ? [`${keysText(changed)} changed after the plan, and won't be written.`] : []),
    ...(missesDeletions && count("create") > 0
      ? ["The history was compacted after the plan, so keys that were deleted since then come back too."]
      : []),
    ...(newer > 0 ? [`${keysText(newer)} didn't exist then, and won't be deleted.`] : []),
  ];
}

export function renderPlan(
  { pastRevision, steps }: UndoPlan,
  name: string,
  format: OutputFormat,
): Uint8Array {
  const rows = steps.map(({ action, past }) => ({ action: ACTION_TEXTS[action], past }));
  switch (format) {
    case "simple":
      return textLines(rows.map(({ action, past }) => `${action} ${past.keyText}`));
    case "json":
      return jsonLine({
        plan: name,
        revision: pastRevision,
        keys: rows.map(({ action, past }) => ({ action, kv: keyValueJson(past) })),
      });
    case "fields":
      return Buffer.concat(
        rows.map(({ action, past }) => fieldLines([["Action", action], ...keyValueFields(past, "")])),
      );
    case "table":
      return table(
        ["ACTION", "KEY", "VALUE"],
        rows.map(({ action, past }) => [action, past.keyText, past.text.split("\n")]),
      );
  }
}

/** @throws {CommandError} Some keys are not as they were, because they have changed after the plan. */
function report(done: readonly UndoStep[]): void {
  process.stderr.write(textLine(`${keysText(done.filter(isWrite).length)} came back.`));
  const changed = done.filter(({ action }) => action === "changed");
  if (changed.length > 0)
    throw new CommandError(
      `Left alone ${keysText(changed.length)} that changed after the plan, such as ${changed[0]!.past.keyText}. For a new plan, run the command without --plan and --yes.`,
    );
}
