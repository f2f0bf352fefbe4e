/**
 * Checks that, whenever the status is ok, a restore gives the right data, and that a healthy cluster with a
 * healthy target becomes ok.
 */
import { requestForPlan, HistoryChoiceError, parseBackupId, PointUnavailableError } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { describe, type Operator, type Outcome, type Restored } from "./operator";
import type { Site } from "./site";
import { findNewestWrite } from "./truth";
import { Violation } from "./violation";
import { SETTLE_MS, DETECTION_MS, SECOND } from "./times";
import type { World } from "./world";

/** The manual's time for noticing the loss of the leader, or of all members. */
const LEADER_LOSS_DETECTION_MS = 10 * SECOND;
/**
 * An agent polls the members once a second, and waits for their responses. A write may be missing from the
 * lag for this long.
 */
const POLL_DELAY_MS = 2 * SECOND;
/** A request that is retried for so long must have been reported. */
const STALL_MS = 15 * SECOND;

export async function checkStatus(
  operator: Operator,
  site: Site,
  status: AgentStatus | undefined,
): Promise<void> {
  const { world } = operator;
  if (status?.loss !== undefined) return requestBeginAnew(world, site);
  const isOk = status !== undefined && status.unconfirmed === undefined && !status.late;
  checkStalls(world, site, status);
  checkRecovery(world, site, status);
  if (!isOk) return;
  const now = world.time.now();
  if (now - (site.partition?.at ?? now) > LEADER_LOSS_DETECTION_MS)
    throw new Violation(`${site.name} is ok, though its agent sees no leader`);
  if (now - (world.target.outage?.at ?? now) > DETECTION_MS)
    throw new Violation(`${site.name} is ok, though the target is dead`);
  if (
    now - world.corruptAt > DETECTION_MS &&
    (site.timelines.length === 1 || now - site.timelines.at(-1)!.at > DETECTION_MS)
  )
    await checkOkGuarantee(operator, site, status);
}

/** Runs `backup now --begin-anew`, as the status advises after a loss of backups. */
function requestBeginAnew(world: World, site: Site): void {
  if (world.corruptAt === -Infinity) throw new Violation(`${site.name} misses backups, though none was lost`);
  world.count("the operator begins anew");
  world.recordAccident();
  site.requestBackup(true, true);
}

/** Checks that a restore has every write that the ok status and its lag guarantee. */
async function checkOkGuarantee(operator: Operator, site: Site, status: AgentStatus): Promise<void> {
  const { world } = operator;
  const { timeline, name, partition, lastPartition } = site;
  const { lagMs, histories } = status;
  if (lagMs === undefined || histories === undefined)
    throw new Violation(`${name} is ok without a lag or a history`);
  world.count("an ok status is put to the test");
  const now = world.time.now();
  const leaderlessSince =
    partition?.at ?? (now - lastPartition.to <= POLL_DELAY_MS ? lastPartition.from : now);
  const ownRestore = await restoreNewest(operator, histories.own);
  const knownLagMs = lagMs + (ownRestore instanceof Error ? 0 : hiddenAgeMs(world, site, status, ownRestore));
  const savedUntil =
    Math.min(now - knownLagMs, Math.max(leaderlessSince, now - LEADER_LOSS_DETECTION_MS)) - POLL_DELAY_MS;
  const requiredWrite = findNewestWrite(timeline.state.last, ({ at }) => at < savedUntil);
  // Data that a timeline has inherited don't count as its writes: the lag counts from its start.
  const isRequired = requiredWrite.revision > (timeline.source?.last.revision ?? 0);
  if (
    ownRestore instanceof Error ||
    !timeline.has(ownRestore.last) ||
    (isRequired && ownRestore.last.revision < requiredWrite.revision)
  )
    throw new Violation(
      `${name} is ok up to revision ${requiredWrite.revision}, but a restore of ${histories.own} ${describe(ownRestore)}`,
    );
  const defaultRestore = await restoreNewest(operator, undefined);
  if (
    defaultRestore instanceof HistoryChoiceError ||
    (!(defaultRestore instanceof Error) && defaultRestore.last === ownRestore.last)
  )
    return;
  const contents = await operator.repository.list();
  // Backups of another key may be those of another cluster.
  if (defaultRestore instanceof Error && contents.problems.some(({ unverified }) => unverified)) return;
  const newestHistory = contents.histories.at(-1)!;
  const firstAt = Math.min(
    ...newestHistory.ownBackups.map(({ id }) => world.ledger.backups.get(id)!.completedAt),
  );
  world.count("a restore takes a foreign history");
  if (
    newestHistory.id === histories.own ||
    (!histories.foreign.includes(newestHistory.id) && now - firstAt > DETECTION_MS)
  )
    throw new Violation(
      `${name} is ok and doesn't warn, but a restore without a history ${describe(defaultRestore)}`,
    );
}

/**
 * Restores the newest state. A lost or unreadable manifest can't be assigned to a history. If it may be a
 * later backup, the restore refuses and only suggests the newest state, and this function follows that
 * suggestion.
 */
async function restoreNewest(operator: Operator, history: string | undefined): Promise<Outcome> {
  const outcome = await operator.restore({ target: "newest", history });
  const offer = outcome instanceof PointUnavailableError ? outcome.alternatives.at(-1) : undefined;
  if (offer === undefined) return outcome;
  const contents = await operator.repository.list();
  const listed = new Set(contents.manifests.map(({ id }) => id));
  const unread = [...contents.problems.map(({ id }) => id), ...contents.unfinished].filter(
    (id) => !listed.has(id),
  );
  const isInDoubt = (id: string): boolean => {
    const { time, revision } = parseBackupId(id)!;
    return time > offer.point.createdAt - SECOND || revision > offer.point.revision;
  };
  const hasEmptyDirectory = (contents.emptyDirectories ?? []).length > 0;
  return hasEmptyDirectory || unread.some(isInDoubt)
    ? await operator.restore(requestForPlan(offer))
    : outcome;
}

/**
 * Returns the part of a backup's age that the lag omits. An agent knows the age of an earlier agent's backup
 * only from its date, so it misses the time by which the clock has been set back since.
 */
function hiddenAgeMs({ ledger }: World, site: Site, { active }: AgentStatus, { plan }: Restored): number {
  const { agentId: maker, clockErrorMs } = ledger.backups.get(plan.point.chain.at(-1)!.id)!;
  return maker === active.id ? 0 : Math.max(0, clockErrorMs - site.clockErrorMs);
}

function checkStalls(world: World, site: Site, status: AgentStatus | undefined): void {
  // A standby agent leaves the reports to the active one.
  const agent = site.agents.size === 1 && status !== undefined ? [...site.agents][0] : undefined;
  const [request] = agent?.access.retried ?? [];
  if (agent === undefined || request === undefined) return;
  if (world.time.now() - Math.max(request.at, world.lastAccidentAt) < STALL_MS) return;
  world.count("a request to the target hangs");
  if (agent.failedAt < world.time.now() - 60 * SECOND - STALL_MS || status?.lastFailure === undefined)
    throw new Violation(`${agent.name} reports no failure, though the target doesn't answer`);
}

function checkRecovery(world: World, site: Site, status: AgentStatus | undefined): void {
  const { target, msSinceAccident: calmMs } = world;
  const agents = [...site.agents];
  if (calmMs < SETTLE_MS || agents.length === 0 || site.partition !== undefined) return;
  if (target.outage !== undefined || target.capacityBytes < Infinity) return;
  // An agent refuses a cluster that has started on an empty disk, and says what to do.
  if (
    agents.some(({ isUnrelated }) => isUnrelated) &&
    status?.lastFailure?.reason.includes("without its data")
  )
    return;
  world.count("a calm cluster must be ok");
  if (status === undefined) throw new Violation(`${site.name} has no active agent`);
  const { isContinuous, incrementalSeconds } = agents.find(({ id }) => id === status.active.id)!.settings;
  const periodMs = isContinuous ? 0 : incrementalSeconds * SECOND;
  // Lateness and the lag end with the next scheduled backup.
  const isBehind = calmMs > SETTLE_MS + periodMs && (status.late || status.lagMs! > periodMs + 30 * SECOND);
  if (status.unconfirmed !== undefined || isBehind)
    throw new Violation(
      `${site.name} doesn't become ok: ${status.unconfirmed ?? `its lag is ${status.lagMs} ms`}`,
    );
}
