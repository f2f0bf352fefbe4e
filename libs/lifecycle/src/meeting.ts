/**
 * Decides what happens when a cluster, the *predecessor*, meets the *successor* that a recovery has put in its place.
 *
 * The obvious rule is that the predecessor gives way. But the operator has confirmed only the loss of its writes up to the order. It may
 * have served on since, while nobody has ever used the successor. So the rule goes by the writes of both:
 *
 * | the predecessor            | the successor               | what happens                                             |
 * | -------------------------- | --------------------------- | -------------------------------------------------------- |
 * | has no write since the order | any                       | It gives way, and its members join the successor.        |
 * | has served on              | has taken no client's write | The predecessor *outlives* it, and its members go back.  |
 * | has served on              | has taken writes            | Split brain: the predecessor is *held* until a person keeps one side. |
 *
 * The two clusters can't agree on anything, and each member may be alone when they meet. So no member decides for its cluster. It gives up
 * only its own data, and only after it has stopped and found no write in them whose loss is unconfirmed. Whoever holds such a write keeps it
 * in place, and says so by a `Claim`. A lost claim delays the end, but loses nothing.
 *
 * Only clocks can tell the writes after an order from those before it. If the predecessor's clock is behind, its writes of that many
 * seconds count as confirmed. They are quarantined and reported, like all writes that the successor lacks.
 */
import {
  ANCESTORS_MAX,
  ANY_MARK,
  compareCopies,
  compareLogEnds,
  continuesLog,
  hasOutlived,
  isSameCluster,
  isSourceOf,
  orderedAt,
  type Ancestor,
  type Copy,
  type Lineage,
  type RecoveryId,
} from "./lineage";
import type { Claim, Facts, MeasuredCopy, Notice } from "./facts";
import { leaderAmong } from "./leaders";
import { lineageOf, splitOf, type MemberRecord, type Retirement } from "./record";
import type { OtherCluster } from "./advice/remedy";
import type { Review, RunningFacts } from "./running-facts";
import { ask, type Step } from "./step";
import { greeted, type MetSuccessor } from "./successors";

/** Decides for a starting member that has met successors of its cluster. `undefined`: it goes on with its data. */
export function meetAtStart(
  { folder: { record }, heard: { copy } }: Facts,
  own: Lineage,
  successors: readonly MetSuccessor[],
): Step | undefined {
  const [met] = successors;
  if (met === undefined) return undefined;
  const { lineage: successor, replaced } = met;
  if (isSettled(record, own, successor))
    return record.successor && { kind: "write", record: { ...record, successor: undefined } };
  const { fork } = replaced;
  const isMeasured = copy === "unreadable" || (copy !== undefined && copy.fork?.index === fork?.index);
  if (copy === undefined || !isMeasured) return ask({ about: "copy", fromIndex: undefined, fork });
  const isUsable = copy !== "unreadable" && record.retirement?.clusterId !== own.clusterId;
  if (isUsable && hasServedOn(replaced, copy))
    return { kind: "write", record: { ...record, ...contest(record, own, met, copy.lacksFork === true) } };

  const rejoin = successors.flatMap(({ url }) => (url === "" ? [] : url));
  // The successor's log doesn't matter, only where it has left this cluster.
  const end = { lineage: successor, last: { term: Infinity, index: 0 } };
  const hasMore = copy === "unreadable" || compareCopies({ lineage: own, ...copy }, end) === "diverged";
  const mayHaveMore = copy !== "unreadable" && mayHaveGoneBack(replaced, copy);
  // A later successor may have begun a new log.
  const isSameLog = isSourceOf(successor, replaced) && continuesLog(replaced);
  if (isUsable && isSameLog && !hasMore && !mayHaveMore) {
    const formerPeers = [...new Set([...(record.formerPeers ?? []), ...rejoin])];
    // A failover keeps its members listed. But the operator may have removed the voters of the lost site since.
    const mayBeUnlisted = replaced.isFailover !== true || copy.isLearner !== true || undefined;
    const succession = { lineage: successor, isSource: false, formerPeers, mayBeUnlisted };
    return { kind: "write", record: { ...record, succession } };
  }
  const fromRevision = mayHaveMore ? undefined : fork && fork.revision + 1;
  const kept = hasMore || mayHaveMore ? keptOf(copy, fromRevision) : undefined;
  // Writes that an earlier cluster lacked are missing in its successor too.
  const retirement = {
    cause: "replaced",
    clusterId: own.clusterId,
    kept: record.retirement?.kept ?? kept,
  } as const;
  return { kind: "write", record: { ...record, retirement, rejoin } };
}

/** Decides for a starting member of a successor that its predecessor has outlived. Its Raft is stopped now, so no write can come any more. */
export function goBack({ folder: { record }, heard: { copy } }: Facts, own: Lineage): Step | undefined {
  const { outlivedBy: rejoin, ...rest } = record;
  if (rejoin === undefined) return undefined;
  if (copy === undefined) return ask({ about: "copy", fromIndex: undefined });
  if (copy === "unreadable" || !copy.isUnused) return { kind: "write", record: { ...rest, isUsed: true } };
  const retirement = { cause: "replaced", clusterId: own.clusterId, kept: record.retirement?.kept } as const;
  return {
    kind: "write",
    record: { ...rest, retirement, rejoin, cancelled: successorOf(own) },
    note: "the recovery is cancelled: the former cluster has served on, and this one has taken no write. This member goes back to it",
  };
}

/**
 * Compares retired data with the cluster that would admit their member, and records the writes that this cluster may lack. With three
 * clusters, the member may have given way to one of them and be admitted by another.
 */
export function noteLackedWrites(
  { folder: { record }, heard }: Facts,
  retirement: Retirement,
): Step | undefined {
  const leader = leaderAmong(heard.notices ?? [], undefined);
  const lineage = "why" in leader ? undefined : leader.lineage;
  const own = lineageOf(record, retirement.clusterId);
  if (retirement.kept !== undefined || lineage === undefined || isSameCluster(lineage, own)) return undefined;
  const leaderHas = (copy: Copy): boolean =>
    compareCopies(copy, { lineage, last: { term: Infinity, index: Infinity } }) === "behind";
  // A cancelled recovery has taken no write, so it has only what its source had.
  const sources =
    record.cancelled?.clusterId === own.clusterId ? own.ancestors.filter((one) => isSourceOf(own, one)) : [];
  if (
    sources.some(
      ({ fork, ...source }) => fork && leaderHas({ lineage: { ...source, ancestors: [] }, last: fork }),
    )
  )
    return undefined;
  const { copy } = heard;
  if (copy === undefined) return ask({ about: "copy", fromIndex: undefined });
  if (copy !== "unreadable" && leaderHas({ lineage: own, ...copy })) return undefined;
  return {
    kind: "write",
    record: { ...record, retirement: { ...retirement, kept: keptOf(copy, undefined) } },
  };
}

/** A cluster that was restored on purpose has the id of a lost one. A recovery that knew only that id, from a backup, doesn't mean it. */
export function mayReplace({ replaced }: MetSuccessor, isRestored: boolean): boolean {
  return !isRestored || (replaced.mark !== ANY_MARK && continuesLog(replaced));
}

export function keptOf(
  copy: MeasuredCopy | "unreadable",
  fromRevision: number | undefined,
): Retirement["kept"] {
  return copy === "unreadable" ? {} : { fromRevision, toRevision: copy.revision };
}

/** Returns what a running member does about a successor that it meets, or that another member of its cluster has met. */
export function meetAsPredecessor(
  facts: RunningFacts,
  successors: readonly MetSuccessor[],
  fellows: readonly Notice[],
): Review | undefined {
  const { record, lineage: own, writes } = facts;
  const [met] = successors;
  const split = splitOf(record, own.clusterId);
  const held = split?.isHeld === true ? split.rival : undefined;
  const urls = successors.map(({ url }) => url);
  const tell = (kind: Claim["kind"], about: RecoveryId): Pick<Review, "claim" | "claimTo"> => ({
    claim: { kind, from: own.clusterId, about: about.clusterId, orderedAt: about.orderedAt },
    claimTo: urls,
  });
  // The leader may be the one member that doesn't reach the successor.
  const told = fellows.find(({ claim }) => claim?.kind === "held")?.claim;
  if (told !== undefined && held === undefined)
    return restart(hold(own, { clusterId: told.about, orderedAt: told.orderedAt }));
  const outlived = fellows.flatMap(({ lineage }) => lineage?.outlived ?? []);
  const news = outlived.find((one) => !own.outlived?.some((known) => known.orderedAt >= one.orderedAt));
  if (news !== undefined && held === undefined)
    return {
      step: { kind: "change", changes: outlive(own, news) },
      otherCluster: met && outlivedAt(met, facts),
    };

  if (met !== undefined && !isSettled(record, own, met.lineage)) {
    const { replacedAt, fork } = met.replaced;
    const hasWritten = !writes.isUnused && writes.after > (replacedAt ?? Infinity);
    // In doubt the next start reads the log. A cluster that certainly goes on is spared that restart.
    // An early build has noted no time. Then a leader is the only sign of later writes.
    const mayHaveWritten = hasWritten || (replacedAt === undefined && facts.own.hasLeader);
    if (held !== undefined || !mayHaveWritten) return restart(towards(met, facts));
    const changes = contest(record, own, met, fork !== undefined && writes.lacks(fork));
    if (changes.split !== undefined) return restart(changes);
    // A member that reports no other cluster looks around only rarely. But it has yet to send its claim, and to judge further successors.
    return { step: { kind: "change", changes }, otherCluster: outlivedAt(met, facts) };
  }
  if (held !== undefined) {
    // A fellow's claim doesn't say where the rival's revisions have begun, and `quorate recover --keep` must jump above them.
    const { clusterId, nextRevision } = met === undefined ? held : rivalOf(met.lineage);
    if (clusterId === held.clusterId && held.nextRevision === undefined && nextRevision !== undefined)
      return { step: { kind: "change", changes: hold(own, { ...held, nextRevision }) } };
    const otherCluster = {
      url: met?.url ?? "an address that doesn't answer now",
      isSuccessor: true,
      split: "held",
    } as const;
    return { otherCluster, ...tell("held", held) };
  }
  if (met === undefined) return undefined;
  const { clusterId } = met.lineage;
  if (claimsAbout(facts).some(({ kind, from }) => kind === "used" && from === clusterId))
    return restart(hold(own, rivalOf(met.lineage)));
  const kind = facts.own.hasLeader ? "outlived" : "leaderless";
  return { otherCluster: outlivedAt(met, facts), ...tell(kind, successorOf(met.lineage)) };
}

function outlivedAt({ url }: MetSuccessor, { own: { hasLeader } }: RunningFacts): OtherCluster {
  return { url, isSuccessor: true, mayBeIdle: hasLeader, split: hasLeader ? "cancelling" : "held" };
}

/** Returns what a running member does about the claim of a predecessor. */
export function meetAsSuccessor(facts: RunningFacts, fellows: readonly Notice[]): Review | undefined {
  const { flags, cluster, record, lineage: own, heard, writes } = facts;
  const claims = claimsAbout(facts).filter(
    (one) => one.kind !== "used" && one.orderedAt >= orderedAt(own) && own.ancestors.length > 0,
  );
  const claim = claims.find(({ kind }) => kind === "outlived") ?? claims[0];
  if (claim === undefined)
    return record.split === undefined
      ? undefined
      : { step: { kind: "change", changes: { split: undefined } } };
  const { from } = claim;
  const brokers = flags.brokersOf(cluster, from);
  const urls = greeted(heard.greetings ?? []).flatMap((one) =>
    one.brokerCluster === brokers ? one.url : [],
  );
  const isUnused =
    writes.isUnused && record.isUsed !== true && fellows.every((fellow) => fellow.isUnused === true);
  if (claim.kind === "outlived" && isUnused && (urls.length > 0 || !flags.hasOwnBroker))
    return restart({ outlivedBy: urls });
  const url = urls[0] ?? heard.notices?.find((one) => one.claim?.from === from)?.name ?? "an unknown address";
  const split = { clusterId: own.clusterId, rival: { clusterId: from, orderedAt: 0 }, isHeld: false };
  const isKnown = splitOf(record, own.clusterId)?.rival.clusterId === from;
  // Only this side serves, so it stays ready, unless a fellow meets a third cluster. The held side still reports the split brain then.
  const serving = { url, isSuccessor: false, mayBeIdle: true, split: "serving" } as const;
  const otherCluster: OtherCluster = thirdCluster(facts, fellows) ?? serving;
  // Members that have joined later don't get the other side's claim. They stay ready because they read "used" in this member's notice.
  // An unused cluster may say that only behind its own brokers, where the other side can't read it.
  const tellsFellows = flags.hasOwnBroker && claim.kind !== "outlived";
  return {
    step: isKnown ? undefined : { kind: "change", changes: { split } },
    otherCluster,
    ...((!isUnused || tellsFellows) && {
      claim: { kind: "used", from: own.clusterId, about: from, orderedAt: 0 },
      claimTo: isUnused ? [] : urls,
    }),
  };
}

/** Returns an unrelated cluster that a fellow meets. A fellow that has missed the claim of a held cluster takes that one for unrelated too. */
function thirdCluster(facts: RunningFacts, fellows: readonly Notice[]): OtherCluster | undefined {
  const { flags, cluster, heard } = facts;
  const claiming = claimsAbout(facts).map(({ from }) => flags.brokersOf(cluster, from));
  const isClaiming = ({ url }: OtherCluster): boolean =>
    greeted(heard.greetings ?? []).some((one) => one.url === url && claiming.includes(one.brokerCluster));
  return fellows
    .flatMap(({ rival }) => rival ?? [])
    .find((one) => one.isUnrelated === true && !isClaiming(one));
}

function claimsAbout({ heard: { claims = [], notices = [] }, lineage }: RunningFacts): Claim[] {
  return [...claims, ...notices.flatMap(({ claim }) => claim ?? [])].filter(
    ({ about }) => about === lineage.clusterId,
  );
}

/** Whether this member has judged its writes against the successor's last order already. */
function isSettled(record: MemberRecord, own: Lineage, successor: Lineage): boolean {
  const split = splitOf(record, own.clusterId);
  if (split?.isHeld !== true) return hasOutlived(own, successor);
  return hasOutlived({ ...own, outlived: [split.rival] }, successor);
}

function hasServedOn(
  { replacedAt = Infinity }: Ancestor,
  { isUnused, wroteAt = -Infinity }: MeasuredCopy,
): boolean {
  return !isUnused && wroteAt > replacedAt;
}

/** Returns the changes of the record of a member that has writes whose loss nobody has confirmed. */
function contest(
  record: MemberRecord,
  own: Lineage,
  met: MetSuccessor,
  lacksFork: boolean,
): Partial<MemberRecord> {
  // A held member knows that the successor is in use.
  return splitOf(record, own.clusterId)?.isHeld !== true && holdsSourceOf(own, met, lacksFork)
    ? outlive(own, successorOf(met.lineage))
    : hold(own, rivalOf(met.lineage));
}

/**
 * Whether this cluster has all that the successor began with, so that cancelling an unused successor loses nothing. That isn't so if this
 * cluster runs on older disks, or if the successor was made from a later cluster. A successor of an earlier build never goes back.
 */
function holdsSourceOf(own: Lineage, { lineage, replaced }: MetSuccessor, lacksFork: boolean): boolean {
  const [source] = lineage.ancestors;
  if (source?.nextRevision === undefined || source.fork === undefined) return false;
  if (isSourceOf(lineage, replaced)) return !lacksFork;
  const [ownSource] = own.ancestors;
  return (
    ownSource?.fork !== undefined &&
    isSameCluster(ownSource, source) &&
    compareLogEnds(ownSource.fork, source.fork) >= 0
  );
}

function outlive(own: Lineage, successor: RecoveryId): Partial<MemberRecord> {
  const outlived = [successor, ...(own.outlived ?? [])].slice(0, ANCESTORS_MAX);
  return { lineage: { ...own, outlived }, successor: undefined };
}

/** A held cluster has outlived nobody: gateways and backups must prefer the side that serves. */
function hold(own: Lineage, rival: NonNullable<MemberRecord["split"]>["rival"]): Partial<MemberRecord> {
  const outlived = own.outlived?.filter(({ clusterId }) => clusterId !== rival.clusterId);
  const lineage = { ...own, outlived: outlived?.length ? outlived : undefined };
  return { lineage, split: { clusterId: own.clusterId, rival, isHeld: true }, successor: undefined };
}

function successorOf(lineage: Lineage): RecoveryId {
  return { clusterId: lineage.clusterId, orderedAt: orderedAt(lineage) };
}

function rivalOf(lineage: Lineage): RecoveryId & Pick<Ancestor, "nextRevision"> {
  return { ...successorOf(lineage), nextRevision: lineage.ancestors[0]?.nextRevision };
}

function restart(changes: Partial<MemberRecord>): Review {
  return { step: { kind: "restart", changes } };
}

/** The next start must find the successor too, or the member would restart for ever. It greets only the addresses in its record. */
function towards({ url, lineage }: MetSuccessor, { flags, record }: RunningFacts): Partial<MemberRecord> {
  const { identity, formerPeers = [] } = record;
  if (!flags.hasOwnBroker) return { successor: lineage };
  return [...(identity?.peers ?? []), ...formerPeers].includes(url)
    ? {}
    : { formerPeers: [...formerPeers, url] };
}

/**
 * Whether a log that ends before the fork may still have writes of its own. Members that return from older disks elect a leader in a term
 * that the fork has passed. A member that only lags looks the same, so this is a reason to report its data, but not to keep them in use.
 */
function mayHaveGoneBack(
  { fork, replacedAt = Infinity }: Ancestor,
  { last, ledAt = 0 }: MeasuredCopy,
): boolean {
  return fork !== undefined && compareLogEnds(last, fork) < 0 && ledAt > replacedAt;
}
