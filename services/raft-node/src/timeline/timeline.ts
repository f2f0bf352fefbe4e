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
  readonly incarnation: number;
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

/** A member that is unresponsive, or without a leader, for less than this time causes no event. */
const OUTAGE_MS_MIN = 1500;
/** A member that was added may take this long to start. */
const STARTUP_GRACE_MS = 30_000;
const ALARM_EFFECTS: Readonly<Record<Alarm["type"], string>> = {
  "no-space": "the store is full",
  corrupt: "data are corrupt",
};

/**
 * Records the cluster events that this member observes. The leader records most events, because a follower
 * may be late. Followers take over while there is no leader. All observers give an event the same id, so it
 * appears once.
 */
export class Timeline {
  readonly #exchange: TimelineExchange;
  #applied: AppliedStatus;
  #membership: Membership;
  #leadership: { readonly term: Term; readonly leader: MemberId | undefined } | undefined;
  #leaderless:
    | {
        readonly since: number;
        readonly term: Term;
        readonly formerLeader?: MemberId | undefined;
        isRecorded?: true;
      }
    | undefined;
  /**
   * Set while this member leads: the index of the last entry of earlier terms, and the last revision and time
   * that it has observed since it applied that entry.
   */
  #leading:
    { readonly after: number; seen?: { readonly revision: number; readonly time: number } } | undefined;
  /** False while a follower replays the log, whose old entries must not be recorded as new events. */
  #hasCaughtUp = false;
  #lastTick = { at: -Infinity, commit: -1 };
  #steadySince = Infinity;
  /** Whether each other member answers, and since when. It is reset when the leader changes. */
  readonly #presence = new Map<
    MemberId,
    { readonly isResponsive: boolean; readonly since: number; isRecorded?: true }
  >();

  constructor(
    private readonly options: TimelineOptions,
    private readonly dependencies: TimelineDependencies,
  ) {
    this.#exchange = new TimelineExchange(options.clusterId, dependencies.store, dependencies);
    this.#applied = dependencies;
    this.#membership = dependencies.membership;
    this.membershipApplied(dependencies.membership);
  }

  start(): void {
    const { memberId, name, incarnation, version } = this.options;
    this.#leaderless = { since: this.dependencies.wallClock(), term: this.dependencies.raft().term };
    const text = `${name} has started, with version ${version}`;
    this.#record(`started/${hexId(memberId)}/${incarnation}`, {
      kind: "member-started",
      text,
      memberId: hexId(memberId),
    });
  }

  stop(): void {
    this.#recordRevision();
  }

  healed(step: string): void {
    this.#record(`healing/${this.#applied.position.index}/${step}`, {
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

  recovered(ancestor: Ancestor): void {
    const { clusterId, fork, isFailover } = ancestor;
    const source = fork === undefined ? "" : `, at its revision ${fork.revision}`;
    // The timeline goes on through recoveries in place, so it may have several.
    this.#recordOnce(continuesLog(ancestor) ? `failover/${hexId(clusterId)}` : "recovered", {
      kind: "recovered",
      text: `${isFailover === true ? "a failover" : "quorate recover"} has made this cluster from cluster ${hexId(clusterId)}${source}`,
    });
  }

  /** What is known of the time of this member's newest revision. See {@link newestWrite}. */
  get newestWrite(): ReturnType<typeof newestWrite> {
    return newestWrite(this.dependencies.store.spans, this.#applied.position.revision);
  }

  healingWaits(why: string): void {
    this.#countInSummary(`healing-waits/${why}`, "healing", `healing waits: ${why}`);
  }

  /** Answers a `TimelineQuery` with a `TimelineResponse`, both in JSON. */
  respond(json: string): string {
    const query = parseJsonOrEmpty<TimelineQuery>(json);
    const ownClusterId = hexId(this.options.clusterId);
    if ((query.clusterId ?? ownClusterId) !== ownClusterId) return "{}";
    // Only members name the cluster. Events from another process must be passed on to the other members.
    if (query.clusterId === undefined && query.told !== undefined)
      this.#exchange.broadcast({ events: query.told });
    if (query.revisions !== undefined) this.#recordRevision();
    return JSON.stringify(this.dependencies.store.respond(query));
  }

  /**
   * Called after each applied batch. It is on the path of every write, so usually it only compares a few
   * numbers.
   */
  applied({ position, condition }: AppliedStatus): void {
    const before = this.#applied;
    this.#applied = { position, condition };
    const isRecorder = this.#leading?.seen !== undefined;
    if (this.#leading !== undefined && !isRecorder) this.#recordRevision();
    const isCompacted = position.compactRevision > before.position.compactRevision;
    const haveAlarmsChanged = condition.alarms.length !== before.condition.alarms.length;
    if (!(isCompacted || haveAlarmsChanged) || !isRecorder) return;
    if (isCompacted)
      this.#countInSummary(
        "compaction",
        "compaction",
        `the history was compacted up to revision ${position.compactRevision}`,
      );
    if (haveAlarmsChanged) this.#recordAlarms();
  }

  /** Called after a snapshot has replaced the state. The changes in a snapshot are not recorded as events. */
  replaced({ position, condition }: AppliedStatus): void {
    this.#applied = { position, condition };
    this.#hasCaughtUp = false;
  }

  membershipApplied(membership: Membership): void {
    const { memberId } = this.options;
    const before = this.#membership;
    this.#membership = membership;
    this.#exchange.setPeers(membership.members.map(({ id }) => id).filter((id) => id !== memberId));
    if (this.#leading === undefined && !this.#hasCaughtUp) return;
    const events = membershipEvents(
      before,
      membership,
      this.dependencies.wallClock(),
      this.#applied.position.term,
    );
    if (events.length > 0) this.#exchange.broadcast({ events });
  }

  leadershipChanged({ term, leader }: { readonly term: Term; readonly leader: MemberId | undefined }): void {
    const before = this.#leadership;
    if (term === before?.term && leader === before.leader) return;
    const { memberId, name } = this.options;
    this.#recordRevision();
    this.#leadership = { term, leader };
    this.#leading = undefined;
    this.#presence.clear();
    const leaderless = this.#leaderless;
    if (leader === undefined) {
      this.#leaderless ??= {
        since: this.dependencies.wallClock(),
        term: before?.term ?? term,
        formerLeader: before?.leader,
      };
      return;
    }
    this.#leaderless = undefined;
    this.#hasCaughtUp = false;
    if (leaderless?.isRecorded && leaderless.term === term)
      this.#recordToggle(`leader/${term}`, false, {
        kind: "leader-elected",
        text: `${name} has found the leader ${this.#name(leader)} again`,
        memberId: hexId(leader),
      });
    if (leader !== memberId) return;
    this.#recordLeader(term, leader);
    // Its log ends with the empty entry of its term.
    this.#leading = { after: this.dependencies.raft().last.index - 1 };
    this.#recordRevision();
  }

  /**
   * How long each unresponsive member has not answered, by id in hexadecimal. The count restarts with each
   * new leader.
   */
  get unresponsiveMs(): Record<string, number> {
    const now = this.dependencies.wallClock();
    const unresponsive = [...this.#presence].filter(([, { isResponsive: responses }]) => !responses);
    return Object.fromEntries(unresponsive.map(([member, { since }]) => [hexId(member), now - since]));
  }

  /** Called twice a second. */
  tick(): void {
    const raft = this.dependencies.raft();
    const at = this.dependencies.clock.now();
    // After a pause, this process doesn't know yet what has happened meanwhile.
    if (at - this.#lastTick.at > OUTAGE_MS_MIN) this.#steadySince = at;
    const isAtEnd = raft.commit < raft.last.index || raft.commit === this.#lastTick.commit;
    if (raft.leader !== undefined && raft.commit > 0 && raft.applied >= raft.commit && isAtEnd)
      this.#hasCaughtUp = true;
    this.#lastTick = { at, commit: raft.commit };
    const isLeaderless = this.#leaderless !== undefined;
    this.#exchange.tick(isLeaderless);
    this.#recordRevision();
    if (at - this.#steadySince < OUTAGE_MS_MIN) return this.#presence.clear();
    this.#recordLeaderLoss();
    if (this.#leading?.seen !== undefined) this.#recordAlarms();
    if (this.#leading !== undefined)
      for (const peer of raft.peers) this.#recordPresence(peer.member, isPeerResponsive(peer));
    else if (isLeaderless)
      for (const { id } of this.#membership.members)
        this.#recordPresence(id, this.#exchange.isResponsive(id));
    if (this.#leading !== undefined || isLeaderless) this.#recordPresence(this.options.memberId, true);
  }

  #name(member: MemberId): string {
    return member === this.options.memberId ? this.options.name : memberNameOrId(this.#membership, member);
  }

  #record(id: string, event: EventFields, time = this.dependencies.wallClock()): void {
    this.#exchange.broadcast({ events: [{ id, time, ...event }] });
  }

  #recordOnce(id: string, event: EventFields): void {
    if (!this.dependencies.store.events.some((known) => known.id === id)) this.#record(id, event);
  }

  /** Records that `subject` is on or off now, unless the timeline says so already. */
  #recordToggle(subject: string, isOn: boolean, event: EventFields, time?: number): void {
    const lastToggle = this.dependencies.store.lastToggle(subject);
    if ((lastToggle % 2 === 1) !== isOn) this.#record(`${subject}/${lastToggle + 1}`, event, time);
  }

  #recordLeader(term: Term, leader: MemberId): void {
    this.#recordOnce(`elected/${term}`, {
      kind: "leader-elected",
      text: `${this.#name(leader)} is the leader of term ${term}`,
      memberId: hexId(leader),
    });
  }

  #recordLeaderLoss(): void {
    const leaderless = this.#leaderless;
    if (leaderless === undefined || leaderless.isRecorded || !this.#membership.isBootstrapped) return;
    if (this.dependencies.wallClock() - leaderless.since < OUTAGE_MS_MIN) return;
    leaderless.isRecorded = true;
    const { memberId, name } = this.options;
    const { formerLeader: of } = leaderless;
    let problem: string;
    if (of === undefined) problem = "finds no leader";
    else if (of === memberId) problem = "has lost the leadership, and nobody has it";
    else problem = `has lost the leader ${this.#name(of)}, and finds no other`;
    this.#recordToggle(
      `leader/${leaderless.term}`,
      true,
      { kind: "leader-lost", text: `${name} ${problem}`, memberId: hexId(of ?? memberId) },
      leaderless.since,
    );
  }

  #recordPresence(member: MemberId, isResponsive: boolean | undefined): void {
    if (isResponsive === undefined || (!isResponsive && !this.#hasStarted(member))) return;
    const now = this.dependencies.wallClock();
    if (this.#presence.get(member)?.isResponsive !== isResponsive)
      this.#presence.set(member, { isResponsive, since: now });
    const presence = this.#presence.get(member)!;
    const isLeader = this.#leading !== undefined;
    // Only the leader records its view again after another member has contradicted it. Otherwise two members
    // that see different things would correct each other for ever.
    if ((presence.isRecorded && !isLeader) || (!isResponsive && now - presence.since < OUTAGE_MS_MIN)) return;
    const name = this.#name(member);
    const memberId = hexId(member);
    // A member without a leader may itself be the one that is cut off.
    const down = isLeader ? `${name} is down` : `${name} doesn't answer ${this.options.name}`;
    const event = isResponsive
      ? ({ kind: "member-back", text: `${name} is back` } as const)
      : ({ kind: "member-down", text: down } as const);
    this.#recordToggle(
      `presence/${memberId}`,
      !isResponsive,
      { ...event, memberId },
      isResponsive || presence.isRecorded ? now : presence.since,
    );
    presence.isRecorded = true;
  }

  /**
   * Whether a member has started, so that one that was just added isn't reported as down. It publishes its
   * name and addresses when it starts, but healing gives it both before.
   */
  #hasStarted(member: MemberId): boolean {
    const { name = "", clientUrls = [] } = this.#membership.members.find(({ id }) => id === member) ?? {};
    const find = (prefix: string): EventRecord | undefined =>
      this.dependencies.store.events.find(({ id }) => id.startsWith(prefix));
    if (name === "") return false;
    const added = find(`added/${hexId(member)}`);
    if (added === undefined || find(`started/${hexId(member)}/`) !== undefined) return true;
    return clientUrls.length > 0 && this.dependencies.wallClock() - added.time >= STARTUP_GRACE_MS;
  }

  #recordAlarms(): void {
    const active = new Map(
      this.#applied.condition.alarms.map((alarm) => [
        `alarm/${ALARM_NAMES[alarm.type]}/${hexId(alarm.memberId)}`,
        alarm,
      ]),
    );
    for (const [subject, { type, memberId }] of active) {
      const whose = memberId === 0n ? "" : ` for ${this.#name(memberId as MemberId)}`;
      const text = `alarm ${ALARM_NAMES[type]} was raised${whose}: ${ALARM_EFFECTS[type]}`;
      this.#recordToggle(subject, true, { kind: "alarm-raised", text, memberId: hexId(memberId) });
    }
    const raised = this.dependencies.store.events.filter(({ kind }) => kind === "alarm-raised");
    const ended = new Map(raised.map((event) => [event.id.slice(0, event.id.lastIndexOf("/")), event]));
    for (const [subject, { text, memberId }] of ended)
      if (!active.has(subject))
        this.#recordToggle(subject, false, {
          kind: "alarm-cleared",
          text: text.replace("raised", "cleared").replace(/: [^:]*$/, ""),
          memberId,
        });
  }

  /** Counts an occurrence of something that may happen often, in one summary event. */
  #countInSummary(name: string, kind: EventKind, text: string): void {
    const now = this.dependencies.wallClock();
    const id = aggregatedEventId(name, now);
    const summary = this.dependencies.store.events.findLast((event) => event.id === id);
    // Another member may have recorded it already.
    if (summary?.text === text) return;
    // The occurrence with the latest `until` gives the summary its text.
    const until = Math.max(now, (summary?.until ?? 0) + 1);
    const counter = `term ${this.#leadership?.term}`;
    const counts = { [counter]: (summary?.counts?.[counter] ?? 0) + 1 };
    this.#record(id, { kind, text, until, counts }, now);
  }

  /** Records the time of the revisions since the last call. Only the leader knows when a revision is new. */
  #recordRevision(): void {
    const leading = this.#leading;
    const { index, revision } = this.#applied.position;
    if (leading === undefined || index < leading.after) return;
    const { seen } = leading;
    const time = this.dependencies.wallClock();
    leading.seen = { revision, time };
    if (revision <= (seen?.revision ?? this.dependencies.store.spans.at(-1)?.[1] ?? 0)) return;
    this.#exchange.broadcast({
      spans: [
        seen === undefined ? [revision, revision, 0, time] : [seen.revision + 1, revision, seen.time, time],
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
