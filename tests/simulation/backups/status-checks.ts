/** Whenever the status says ok, a restore gives the truth. And a healthy cluster with a healthy target becomes ok. */
import { HistoryChoiceError, partsOfId, PointUnavailableError } from "@quorate/backup";
import type { AgentStatus } from "@quorate/backup-agent";
import { describe, wishFor, type Operator, type Outcome, type Restored } from "./operator";
import type { Site } from "./site";
import { newestOf } from "./truth";
import { Violation } from "./violation";
import { CALM_MS, NOTICE_MS, SECOND } from "./times";
import type { World } from "./world";

/** The manual's time for noticing the loss of the leader, or of all members. */
const BLIND_MS = 10 * SECOND;
/** An agent asks the members once a second, and waits for their responses. The lag doesn't count a write before that. */
const SURVEY_MS = 2 * SECOND;
/** A request that is retried for so long must have been reported. */
const STALL_MS = 15 * SECOND;

export async function checkStatus(
  operator: Operator,
  site: Site,
  status: AgentStatus | undefined,
): Promise<void> {
  const { world } = operator;
  if (status?.loss !== undefined) return beginAnew(world, site);
  const isOk = status !== undefined && status.unconfirmed === undefined && !status.late;
  checkStalls(world, site, status);
  checkRecovery(world, site, status);
  if (!isOk) return;
  const now = world.time.now();
  if (now - (site.partition?.at ?? now) > BLIND_MS)
    throw new Violation(`${site.name} is ok, though its agent sees no leader`);
  if (now - (world.target.outage?.at ?? now) > NOTICE_MS)
    throw new Violation(`${site.name} is ok, though the target is dead`);
  if (
    now - world.damagedAt > NOTICE_MS &&
    (site.lives.length === 1 || now - site.lives.at(-1)!.at > NOTICE_MS)
  )
    await checkPromise(operator, site, status);
}

/** The operator does what the status says. */
function beginAnew(world: World, site: Site): void {
  if (world.damagedAt === -Infinity) throw new Violation(`${site.name} misses backups, though none was lost`);
  world.count("the operator begins anew");
  world.disturb();
  site.requestBackup(true, true);
}

async function checkPromise(operator: Operator, site: Site, status: AgentStatus): Promise<void> {
  const { world } = operator;
  const { life, name, partition, lastPartition } = site;
  const { lagMs, histories } = status;
  if (lagMs === undefined || histories === undefined)
    throw new Violation(`${name} is ok without a lag or a history`);
  world.count("an ok status is put to the test");
  const now = world.time.now();
  const blindSince = partition?.at ?? (now - lastPartition.to <= SURVEY_MS ? lastPartition.from : now);
  const named = await newest(operator, histories.own);
  const knownLagMs = lagMs + (named instanceof Error ? 0 : hiddenAgeMs(world, site, status, named));
  const savedUntil = Math.min(now - knownLagMs, Math.max(blindSince, now - BLIND_MS)) - SURVEY_MS;
  const owed = newestOf(life.state.last, ({ at }) => at < savedUntil);
  // What a life has begun with is not its write: the lag counts from its start.
  const isOwed = owed.revision > (life.source?.last.revision ?? 0);
  if (named instanceof Error || !life.has(named.last) || (isOwed && named.last.revision < owed.revision))
    throw new Violation(
      `${name} is ok up to revision ${owed.revision}, but a restore of ${histories.own} ${describe(named)}`,
    );
  const plain = await newest(operator, undefined);
  if (plain instanceof HistoryChoiceError || (!(plain instanceof Error) && plain.last === named.last)) return;
  const contents = await operator.repository.list();
  // Backups of another key may be those of another cluster.
  if (plain instanceof Error && contents.problems.some(({ unverified }) => unverified)) return;
  const taken = contents.histories.at(-1)!;
  const firstAt = Math.min(...taken.made.map(({ id }) => world.ledger.backups.get(id)!.at));
  world.count("a restore takes a foreign history");
  if (taken.id === histories.own || (!histories.foreign.includes(taken.id) && now - firstAt > NOTICE_MS))
    throw new Violation(`${name} is ok and doesn't warn, but a restore without a history ${describe(plain)}`);
}

/** Nobody can tell whose a lost or unreadable manifest is. If it may be a later one, a restore names it, and only offers the newest state. */
async function newest(operator: Operator, history: string | undefined): Promise<Outcome> {
  const outcome = await operator.restore({ target: "newest", history });
  const offer = outcome instanceof PointUnavailableError ? outcome.offers.at(-1) : undefined;
  if (offer === undefined) return outcome;
  const contents = await operator.repository.list();
  const listed = new Set(contents.manifests.map(({ id }) => id));
  const unread = [...contents.problems.map(({ id }) => id), ...contents.unfinished].filter(
    (id) => !listed.has(id),
  );
  const isInDoubt = (id: string): boolean => {
    const { time, revision } = partsOfId(id)!;
    return time > offer.point.createdAt - SECOND || revision > offer.point.revision;
  };
  const hasEmptyFolder = (contents.emptyFolders ?? []).length > 0;
  return hasEmptyFolder || unread.some(isInDoubt) ? await operator.restore(wishFor(offer)) : outcome;
}

/** An agent knows the age of an earlier agent's backup only from its date. So the lag lacks what the clock was set back since. */
function hiddenAgeMs({ ledger }: World, site: Site, { active }: AgentStatus, { plan }: Restored): number {
  const { maker, clockErrorMs } = ledger.backups.get(plan.point.chain.at(-1)!.id)!;
  return maker === active.id ? 0 : Math.max(0, clockErrorMs - site.clockErrorMs);
}

function checkStalls(world: World, site: Site, status: AgentStatus | undefined): void {
  // A standby agent leaves the reports to the active one.
  const agent = site.agents.size === 1 && status !== undefined ? [...site.agents][0] : undefined;
  const [request] = agent?.access.retried ?? [];
  if (agent === undefined || request === undefined) return;
  if (world.time.now() - Math.max(request.at, world.disturbedAt) < STALL_MS) return;
  world.count("a request to the target hangs");
  if (agent.failedAt < world.time.now() - 60 * SECOND - STALL_MS || status?.lastFailure === undefined)
    throw new Violation(`${agent.name} reports no failure, though the target doesn't answer`);
}

function checkRecovery(world: World, site: Site, status: AgentStatus | undefined): void {
  const { target, calmMs } = world;
  const agents = [...site.agents];
  if (calmMs < CALM_MS || agents.length === 0 || site.partition !== undefined) return;
  if (target.outage !== undefined || target.capacityBytes < Infinity) return;
  // It refuses a cluster that has begun on an empty disk, and says what to do.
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
  const isBehind = calmMs > CALM_MS + periodMs && (status.late || status.lagMs! > periodMs + 30 * SECOND);
  if (status.unconfirmed !== undefined || isBehind)
    throw new Violation(
      `${site.name} doesn't become ok: ${status.unconfirmed ?? `its lag is ${status.lagMs} ms`}`,
    );
}
