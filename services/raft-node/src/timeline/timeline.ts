import { hexId } from "@quorate/base";
import { aggregatedEventId, type EventKind, type EventRecord, type TimelineQuery } from "@quorate/inspection";
import { revisionRangeText, type KeptWrites } from "@quorate/lifecycle";
import { continuesLog, type Ancestor } from "@quorate/lineage";
import { ALARM_NAMES } from "@quorate/protocol";
import type { MemberId, RaftStatus, Term } from "@quorate/raft";
import type { Alarm, AppliedPosition, Membership, StoreCondition } from "@quorate/state-machine";
import { newestWrite } from "./revision-spans";
import { membershipEvents, memberNameOrId } from "./membership-events";
import { parseJsonOrEmpty, TimelineExchange, type TimelineExchangeDependencies } from "./timeline-exchange";
import type { TimelineStore } from "./timeline-store";

interface AppliedStatus {
  readonly position: Pick<AppliedPosition, "index" | "term" | "revision" | "compactRevision">;
  readonly condition: Pick<StoreCondition, "alarms">;
}

export interface TimelineOptions {
  readonly clusterId: bigint;
  readonly memberId: MemberId;
  readonly name: string;
  /** The number of this start of the member. */
  readonly incarnation: number;
  /** The version of Quorate that this member runs. */
  readonly version: string;
}

export interface TimelineDependencies extends TimelineExchangeDependencies, AppliedStatus {
  readonly store: TimelineStore;
  readonly wallClock: () => number;
  readonly raft: () => RaftStatus;
  /** The membership in the applied state at the start. */
  readonly membership: Membership;
}

type EventFields = Omit<EventRecord, "id" | "time">;

/**
 * An outage (an unresponsive member, or no leader) is recorded as an event only if it lasts at least this
 * long.
 */
const OUTAGE_MS_MIN = 1500;
/** How long a newly added member may take to start before it is reported as down. */
const STARTUP_GRACE_MS = 30_000;
const ALARM_DESCRIPTIONS: Readonly<Record<Alarm["type"], string>> = {
  "no-space": "the store is full",
  corrupt: "data are corrupt",
};

/**
 * Records the cluster events that this member observes. The leader records most events, because a follower
 * may observe them late. Followers record events while there is no leader. All observers give an event the
 * same id, so it appears only once.
 */
export class Timeline {
  readonly #exchange: TimelineExchange;
  #appliedStatus: AppliedStatus;
  #membership: Membership;
  #leadership: { readonly term: Term; readonly leader: MemberId | undefined } | undefined;
  /** Set while this member knows no leader. `isRecorded` is set once the outage is in the timeline. */
  #leaderlessPeriod:
    | {
        readonly since: number;
        readonly term: Term;
        readonly formerLeader?: MemberId | undefined;
        isRecorded?: true;
      }
    | undefined;
  /**
   * Set while this member leads. `after` is the index of the last entry from earlier terms. `seen` is the
   * store's revision at the last check, with the time of that check. It is unset until the entry at `after`
   * is applied.
   */
  #leaderState:
    { readonly after: number; seen?: { readonly revision: number; readonly time: number } } | undefined;
  /** False while a follower replays the log, whose old entries must not be recorded as new events. */
  #hasCaughtUp = false;
  /** The time of the previous tick, and the commit index at that time. */
  #lastTick = { at: -Infinity, commit: -1 };
  #runningWithoutPauseSince = Infinity;
  /** Whether each member is responsive, and since when. The map is cleared when the leader changes. */
  readonly #memberResponsiveness = new Map<
    MemberId,
    { readonly isResponsive: boolean; readonly since: number; isRecorded?: true }
  >();

  constructor(
    private readonly options: TimelineOptions,
    private readonly dependencies: TimelineDependencies,
  ) {
    this.#exchange = new TimelineExchange(options.clusterId, dependencies.store, dependencies);
    this.#appliedStatus = dependencies;
    this.#membership = dependencies.membership;
    this.membershipApplied(dependencies.membership);
  }

  start(): void {
    const { memberId, name, incarnation, version } = this.options;
    this.#leaderlessPeriod = { since: this.dependencies.wallClock(), term: this.dependencies.raft().term };
    const text = `${name} has started, with version ${version}`;
    this.#recordEvent(`started/${hexId(memberId)}/${incarnation}`, {
      kind: "member-started",
      text,
      memberId: hexId(memberId),
    });
  }

  stop(): void {
    this.#recordRevisionTimes();
  }

  /** Records a step that self-healing has taken. */
  healed(step: string): void {
    this.#recordEvent(`healing/${this.#appliedStatus.position.index}/${step}`, {
      kind: "healing",
      text: `healing: ${step}`,
    });
  }

  /** Records that this member has quarantined data with writes that the cluster lacks. */
  recordQuarantinedWrites(writes: KeptWrites): void {
    const { name, memberId } = this.options;
    const text =
      `${name} keeps ${revisionRangeText(writes)}, which the cluster lacks. To read them, start a copy of ${writes.path} ` +
      "as a cluster of its own. The member's log has the command";
    this.#recordOnce(`kept/${name}/${writes.toRevision}/${writes.path}`, {
      kind: "writes-kept",
      text,
      memberId: hexId(memberId),
    });
  }

  /** Records that a recovery or a failover has created this cluster from the cluster `ancestor`. */
  recovered(ancestor: Ancestor): void {
    const { clusterId, fork, isFailover } = ancestor;
    const revisionSuffix = fork === undefined ? "" : `, at its revision ${fork.revision}`;
    // A recovery that keeps the data directory also keeps the timeline. The timeline may therefore contain
    // several such recoveries, and each needs its own event id.
    this.#recordOnce(continuesLog(ancestor) ? `failover/${hexId(clusterId)}` : "recovered", {
      kind: "recovered",
      text: `${isFailover === true ? "a failover" : "quorate recover"} has made this cluster from cluster ${hexId(clusterId)}${revisionSuffix}`,
    });
  }

  /** The time range in which this member's newest revision was written. See {@link newestWrite}. */
  get newestWrite(): ReturnType<typeof newestWrite> {
    return newestWrite(this.dependencies.store.spans, this.#appliedStatus.position.revision);
  }

  /** Records why self-healing is waiting. */
  healingWaits(why: string): void {
    this.#countInSummary(`healing-waits/${why}`, "healing", `healing waits: ${why}`);
  }

  /** Answers a `TimelineQuery` with a `TimelineResponse`, both in JSON. */
  respond(json: string): string {
    const query = parseJsonOrEmpty<TimelineQuery>(json);
    const ownClusterId = hexId(this.options.clusterId);
    if ((query.clusterId ?? ownClusterId) !== ownClusterId) return "{}";
    // Only queries from members carry a cluster id. A member sends its events to all members itself. Events
    // from any other process (`told`) must be forwarded to the other members.
    if (query.clusterId === undefined && query.told !== undefined)
      this.#exchange.broadcast({ events: query.told });
    if (query.revisions !== undefined) this.#recordRevisionTimes();
    return JSON.stringify(this.dependencies.store.respond(query));
  }

  /**
   * Called after each applied batch. It is on the path of every write, so usually it only compares a few
   * numbers.
   */
  applied({ position, condition }: AppliedStatus): void {
    const previousStatus = this.#appliedStatus;
    this.#appliedStatus = { position, condition };
    const isCaughtUpLeader = this.#leaderState?.seen !== undefined;
    if (this.#leaderState !== undefined && !isCaughtUpLeader) this.#recordRevisionTimes();
    const hasNewCompaction = position.compactRevision > previousStatus.position.compactRevision;
    const haveAlarmsChanged = condition.alarms.length !== previousStatus.condition.alarms.length;
    if (!(hasNewCompaction || haveAlarmsChanged) || !isCaughtUpLeader) return;
    if (hasNewCompaction)
      this.#countInSummary(
        "compaction",
        "compaction",
        `the history was compacted up to revision ${position.compactRevision}`,
      );
    if (haveAlarmsChanged) this.#recordAlarms();
  }

  /** Called after a snapshot has replaced the state. The changes in a snapshot are not recorded as events. */
  replaced({ position, condition }: AppliedStatus): void {
    this.#appliedStatus = { position, condition };
    this.#hasCaughtUp = false;
  }

  membershipApplied(membership: Membership): void {
    const { memberId } = this.options;
    const previousMembership = this.#membership;
    this.#membership = membership;
    this.#exchange.setPeers(membership.members.map(({ id }) => id).filter((id) => id !== memberId));
    if (this.#leaderState === undefined && !this.#hasCaughtUp) return;
    const events = membershipEvents(
      previousMembership,
      membership,
      this.dependencies.wallClock(),
      this.#appliedStatus.position.term,
    );
    if (events.length > 0) this.#exchange.broadcast({ events });
  }

  leadershipChanged({ term, leader }: { readonly term: Term; readonly leader: MemberId | undefined }): void {
    const previousLeadership = this.#leadership;
    if (term === previousLeadership?.term && leader === previousLeadership.leader) return;
    const { memberId, name } = this.options;
    this.#recordRevisionTimes();
    this.#leadership = { term, leader };
    this.#leaderState = undefined;
    this.#memberResponsiveness.clear();
    const leaderlessPeriod = this.#leaderlessPeriod;
    if (leader === undefined) {
      this.#leaderlessPeriod ??= {
        since: this.dependencies.wallClock(),
        term: previousLeadership?.term ?? term,
        formerLeader: previousLeadership?.leader,
      };
      return;
    }
    this.#leaderlessPeriod = undefined;
    this.#hasCaughtUp = false;
    if (leaderlessPeriod?.isRecorded && leaderlessPeriod.term === term)
      this.#recordToggle(`leader/${term}`, false, {
        kind: "leader-elected",
        text: `${name} has found the leader ${this.#memberName(leader)} again`,
        memberId: hexId(leader),
      });
    if (leader !== memberId) return;
    this.#recordLeader(term, leader);
    // A new leader's log ends with the empty entry of its own term, so the entry before is the last one of
    // earlier terms.
    this.#leaderState = { after: this.dependencies.raft().last.index - 1 };
    this.#recordRevisionTimes();
  }

  /**
   * How long each unresponsive member has been silent, in milliseconds, by member id in hexadecimal. The
   * times restart with each new leader.
   */
  get unresponsiveMs(): Record<string, number> {
    const now = this.dependencies.wallClock();
    const unresponsive = [...this.#memberResponsiveness].filter(([, { isResponsive }]) => !isResponsive);
    return Object.fromEntries(unresponsive.map(([member, { since }]) => [hexId(member), now - since]));
  }

  /** Called twice a second. */
  tick(): void {
    const raft = this.dependencies.raft();
    const now = this.dependencies.clock.now();
    // If this process was paused, it doesn't know yet what happened meanwhile, so it records no outages for a
    // while.
    if (now - this.#lastTick.at > OUTAGE_MS_MIN) this.#runningWithoutPauseSince = now;
    const knowsLatestCommit = raft.commit < raft.last.index || raft.commit === this.#lastTick.commit;
    if (raft.leader !== undefined && raft.commit > 0 && raft.applied >= raft.commit && knowsLatestCommit)
      this.#hasCaughtUp = true;
    this.#lastTick = { at: now, commit: raft.commit };
    const isLeaderless = this.#leaderlessPeriod !== undefined;
    this.#exchange.tick(isLeaderless);
    this.#recordRevisionTimes();
    if (now - this.#runningWithoutPauseSince < OUTAGE_MS_MIN) return this.#memberResponsiveness.clear();
    this.#recordLeaderLoss();
    if (this.#leaderState?.seen !== undefined) this.#recordAlarms();
    if (this.#leaderState !== undefined)
      for (const peer of raft.peers) this.#recordResponsiveness(peer.member, isPeerResponsive(peer));
    else if (isLeaderless)
      for (const { id } of this.#membership.members)
        this.#recordResponsiveness(id, this.#exchange.isResponsive(id));
    if (this.#leaderState !== undefined || isLeaderless)
      this.#recordResponsiveness(this.options.memberId, true);
  }

  #memberName(member: MemberId): string {
    return member === this.options.memberId ? this.options.name : memberNameOrId(this.#membership, member);
  }

  #recordEvent(id: string, event: EventFields, time = this.dependencies.wallClock()): void {
    this.#exchange.broadcast({ events: [{ id, time, ...event }] });
  }

  #recordOnce(id: string, event: EventFields): void {
    if (!this.dependencies.store.events.some((storedEvent) => storedEvent.id === id))
      this.#recordEvent(id, event);
  }

  /**
   * Records an event for an on/off condition, such as an alarm, unless the timeline already shows the
   * condition in that state.
   */
  #recordToggle(conditionId: string, isOn: boolean, event: EventFields, time?: number): void {
    const toggleCount = this.dependencies.store.lastToggle(conditionId);
    if ((toggleCount % 2 === 1) !== isOn) this.#recordEvent(`${conditionId}/${toggleCount + 1}`, event, time);
  }

  #recordLeader(term: Term, leader: MemberId): void {
    this.#recordOnce(`elected/${term}`, {
      kind: "leader-elected",
      text: `${this.#memberName(leader)} is the leader of term ${term}`,
      memberId: hexId(leader),
    });
  }

  #recordLeaderLoss(): void {
    const leaderlessPeriod = this.#leaderlessPeriod;
    if (leaderlessPeriod === undefined || leaderlessPeriod.isRecorded || !this.#membership.isBootstrapped)
      return;
    if (this.dependencies.wallClock() - leaderlessPeriod.since < OUTAGE_MS_MIN) return;
    leaderlessPeriod.isRecorded = true;
    const { memberId, name } = this.options;
    const { formerLeader } = leaderlessPeriod;
    let problem: string;
    if (formerLeader === undefined) problem = "finds no leader";
    else if (formerLeader === memberId) problem = "has lost the leadership, and nobody has it";
    else problem = `has lost the leader ${this.#memberName(formerLeader)}, and finds no other`;
    this.#recordToggle(
      `leader/${leaderlessPeriod.term}`,
      true,
      { kind: "leader-lost", text: `${name} ${problem}`, memberId: hexId(formerLeader ?? memberId) },
      leaderlessPeriod.since,
    );
  }

  #recordResponsiveness(member: MemberId, isResponsive: boolean | undefined): void {
    if (isResponsive === undefined || (!isResponsive && !this.#hasStarted(member))) return;
    const now = this.dependencies.wallClock();
    if (this.#memberResponsiveness.get(member)?.isResponsive !== isResponsive)
      this.#memberResponsiveness.set(member, { isResponsive, since: now });
    const responsiveness = this.#memberResponsiveness.get(member)!;
    const isLeader = this.#leaderState !== undefined;
    // Another member may record the opposite of what this member has recorded. Only the leader then records
    // its own view again. Otherwise two members that disagree would correct each other for ever.
    if (
      (responsiveness.isRecorded && !isLeader) ||
      (!isResponsive && now - responsiveness.since < OUTAGE_MS_MIN)
    )
      return;
    const name = this.#memberName(member);
    const memberId = hexId(member);
    // A member without a leader may itself be cut off, so it doesn't claim that the other member is down.
    const downText = isLeader ? `${name} is down` : `${name} doesn't answer ${this.options.name}`;
    const event = isResponsive
      ? ({ kind: "member-back", text: `${name} is back` } as const)
      : ({ kind: "member-down", text: downText } as const);
    this.#recordToggle(
      `presence/${memberId}`,
      !isResponsive,
      { ...event, memberId },
      isResponsive || responsiveness.isRecorded ? now : responsiveness.since,
    );
    responsiveness.isRecorded = true;
  }

  /**
   * Whether a member has ever started. A newly added member that hasn't started isn't reported as down. A
   * member normally publishes its name and addresses at its first start. But having them is no proof of a
   * start, because self-healing sets them in advance.
   */
  #hasStarted(member: MemberId): boolean {
    const { name = "", clientUrls = [] } = this.#membership.members.find(({ id }) => id === member) ?? {};
    const findEvent = (prefix: string): EventRecord | undefined =>
      this.dependencies.store.events.find(({ id }) => id.startsWith(prefix));
    if (name === "") return false;
    const addedEvent = findEvent(`added/${hexId(member)}`);
    if (addedEvent === undefined || findEvent(`started/${hexId(member)}/`) !== undefined) return true;
    return clientUrls.length > 0 && this.dependencies.wallClock() - addedEvent.time >= STARTUP_GRACE_MS;
  }

  #recordAlarms(): void {
    const activeAlarms = new Map(
      this.#appliedStatus.condition.alarms.map((alarm) => [
        `alarm/${ALARM_NAMES[alarm.type]}/${hexId(alarm.memberId)}`,
        alarm,
      ]),
    );
    for (const [subject, { type, memberId }] of activeAlarms) {
      const memberSuffix = memberId === 0n ? "" : ` for ${this.#memberName(memberId as MemberId)}`;
      const text = `alarm ${ALARM_NAMES[type]} was raised${memberSuffix}: ${ALARM_DESCRIPTIONS[type]}`;
      this.#recordToggle(subject, true, { kind: "alarm-raised", text, memberId: hexId(memberId) });
    }
    const raisedEvents = this.dependencies.store.events.filter(({ kind }) => kind === "alarm-raised");
    const raisedEventBySubject = new Map(
      raisedEvents.map((event) => [event.id.slice(0, event.id.lastIndexOf("/")), event]),
    );
    for (const [subject, { text, memberId }] of raisedEventBySubject)
      if (!activeAlarms.has(subject))
        this.#recordToggle(subject, false, {
          kind: "alarm-cleared",
          text: text.replace("raised", "cleared").replace(/: [^:]*$/, ""),
          memberId,
        });
  }

  /** Counts one occurrence of a frequent event, such as a compaction, in a shared summary event. */
  #countInSummary(name: string, kind: EventKind, text: string): void {
    const now = this.dependencies.wallClock();
    const id = aggregatedEventId(name, now);
    const summary = this.dependencies.store.events.findLast((event) => event.id === id);
    // The summary already has this text, so another member has counted this occurrence.
    if (summary?.text === text) return;
    // When members merge their copies of a summary, the text with the latest `until` wins. So `until` must
    // rise.
    const until = Math.max(now, (summary?.until ?? 0) + 1);
    const counterKey = `term ${this.#leadership?.term}`;
    const counts = { [counterKey]: (summary?.counts?.[counterKey] ?? 0) + 1 };
    this.#recordEvent(id, { kind, text, until, counts }, now);
  }

  /**
   * Records the time range of the revisions that were written since the last call. Only the leader does this,
   * because only it knows that a revision is new.
   */
  #recordRevisionTimes(): void {
    const leaderState = this.#leaderState;
    const { index, revision } = this.#appliedStatus.position;
    if (leaderState === undefined || index < leaderState.after) return;
    const { seen: lastObservation } = leaderState;
    const now = this.dependencies.wallClock();
    leaderState.seen = { revision, time: now };
    if (revision <= (lastObservation?.revision ?? this.dependencies.store.spans.at(-1)?.[1] ?? 0)) return;
    this.#exchange.broadcast({
      spans: [
        lastObservation === undefined
          ? [revision, revision, 0, now]
          : [lastObservation.revision + 1, revision, lastObservation.time, now],
      ],
    });
  }
}

/**
 * Whether a peer answers the leader. `undefined` if it hasn't answered yet, because a new leader counts all
 * members as active at first.
 */
function isPeerResponsive({ active, match, state }: RaftStatus["peers"][number]): boolean | undefined {
  return active && match === 0 && state !== "snapshot" ? undefined : active;
}
