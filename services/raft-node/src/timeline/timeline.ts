import { hexId } from "@quorate/base";
import { sumId, type EventKind, type EventRecord, type TimelineQuery } from "@quorate/inspection";
import { keptRevisionsText, type KeptWrites } from "@quorate/lifecycle";
import { continuesLog, type Ancestor } from "@quorate/lineage";
import { ALARM_NAMES } from "@quorate/protocol";
import type { MemberId, RaftStatus, Term } from "@quorate/raft";
import type { Alarm, AppliedPosition, Membership, StoreCondition } from "@quorate/state-machine";
import { newestWrite } from "./revision-spans";
import { membershipEvents, nameOf } from "./membership-events";
import { parsed, TimelineExchange, type TimelineExchangeDependencies } from "./timeline-exchange";
import type { TimelineStore } from "./timeline-store";

interface Applied {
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

export interface TimelineDependencies extends TimelineExchangeDependencies, Applied {
  readonly store: TimelineStore;
  readonly wallClock: () => number;
  readonly raft: () => RaftStatus;
  /** As of the applied state. */
  readonly membership: Membership;
}

type Told = Omit<EventRecord, "id" | "time">;

/** A shorter silence, or a shorter time without a leader, is no event. */
const SILENCE_MS = 1500;
/** A member that was added may take this long to start. */
const START_MS = 30_000;
const ALARM_EFFECTS: Readonly<Record<Alarm["type"], string>> = {
  "no-space": "the store is full",
  corrupt: "data are corrupt",
};

/**
 * Writes down what this member sees. The leader is the witness of most events, because a follower may be late. Followers stand in while
 * there is no leader. All witnesses give an event the same id, so it appears once.
 */
export class Timeline {
  readonly #exchange: TimelineExchange;
  #applied: Applied;
  #membership: Membership;
  #leadership: { readonly term: Term; readonly leader: MemberId | undefined } | undefined;
  #leaderless:
    | { readonly since: number; readonly term: Term; readonly of?: MemberId | undefined; isTold?: true }
    | undefined;
  /** While this member leads: the last entry of earlier terms, and what it saw last after it had applied that one. */
  #leading:
    { readonly after: number; seen?: { readonly revision: number; readonly time: number } } | undefined;
  /** A follower that replays the log must not take its entries for news. */
  #hasCaughtUp = false;
  #lastTick = { at: -Infinity, commit: -1 };
  #steadySince = Infinity;
  /** What this member has found about the others since the leader changed. */
  readonly #presence = new Map<
    MemberId,
    { readonly answers: boolean; readonly since: number; isTold?: true }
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
    this.#noteRevision();
  }

  healed(step: string): void {
    this.#record(`healing/${this.#applied.position.index}/${step}`, {
      kind: "healing",
      text: `healing: ${step}`,
    });
  }

  /** Tells of data with writes that the cluster lacks. */
  kept(writes: KeptWrites): void {
    const { name, memberId } = this.options;
    const text =
      `${name} keeps ${keptRevisionsText(writes)}, which the cluster lacks. To read them, start a copy of ${writes.path} ` +
      "as a cluster of its own. The member's log has the command";
    this.#once(`kept/${name}/${writes.toRevision}/${writes.path}`, {
      kind: "writes-kept",
      text,
      memberId: hexId(memberId),
    });
  }

  recovered(ancestor: Ancestor): void {
    const { clusterId, fork, isFailover } = ancestor;
    const source = fork === undefined ? "" : `, at its revision ${fork.revision}`;
    // The timeline goes on through recoveries in place, so it may have several.
    this.#once(continuesLog(ancestor) ? `failover/${hexId(clusterId)}` : "recovered", {
      kind: "recovered",
      text: `${isFailover === true ? "a failover" : "quorate recover"} has made this cluster from cluster ${hexId(clusterId)}${source}`,
    });
  }

  /** See {@link newestWrite}. */
  get newestWrite(): ReturnType<typeof newestWrite> {
    return newestWrite(this.dependencies.store.spans, this.#applied.position.revision);
  }

  healingWaits(why: string): void {
    this.#sum(`healing-waits/${why}`, "healing", `healing waits: ${why}`);
  }

  /** Answers a `TimelineQuery` with a `TimelineAnswer`, both in JSON. */
  answer(json: string): string {
    const query = parsed<TimelineQuery>(json);
    const own = hexId(this.options.clusterId);
    if ((query.clusterId ?? own) !== own) return "{}";
    // Only members name the cluster. What another process tells must reach the other members too.
    if (query.clusterId === undefined && query.told !== undefined)
      this.#exchange.share({ events: query.told });
    if (query.revisions !== undefined) this.#noteRevision();
    return JSON.stringify(this.dependencies.store.answer(query));
  }

  /** On the way of every write, so it only compares. */
  applied({ position, condition }: Applied): void {
    const before = this.#applied;
    this.#applied = { position, condition };
    const isWitness = this.#leading?.seen !== undefined;
    if (this.#leading !== undefined && !isWitness) this.#noteRevision();
    const isCompacted = position.compactRevision > before.position.compactRevision;
    const isAlarmed = condition.alarms.length !== before.condition.alarms.length;
    if (!(isCompacted || isAlarmed) || !isWitness) return;
    if (isCompacted)
      this.#sum(
        "compaction",
        "compaction",
        `the history was compacted up to revision ${position.compactRevision}`,
      );
    if (isAlarmed) this.#noteAlarms();
  }

  /** Called after a snapshot has replaced the state. What it holds is no news. */
  replaced({ position, condition }: Applied): void {
    this.#applied = { position, condition };
    this.#hasCaughtUp = false;
  }

  membershipApplied(membership: Membership): void {
    const { memberId } = this.options;
    const before = this.#membership;
    this.#membership = membership;
    this.#exchange.members(membership.members.map(({ id }) => id).filter((id) => id !== memberId));
    if (this.#leading === undefined && !this.#hasCaughtUp) return;
    const events = membershipEvents(
      before,
      membership,
      this.dependencies.wallClock(),
      this.#applied.position.term,
    );
    if (events.length > 0) this.#exchange.share({ events });
  }

  leadershipChanged({ term, leader }: { readonly term: Term; readonly leader: MemberId | undefined }): void {
    const before = this.#leadership;
    if (term === before?.term && leader === before.leader) return;
    const { memberId, name } = this.options;
    this.#noteRevision();
    this.#leadership = { term, leader };
    this.#leading = undefined;
    this.#presence.clear();
    const lost = this.#leaderless;
    if (leader === undefined) {
      this.#leaderless ??= {
        since: this.dependencies.wallClock(),
        term: before?.term ?? term,
        of: before?.leader,
      };
      return;
    }
    this.#leaderless = undefined;
    this.#hasCaughtUp = false;
    if (lost?.isTold && lost.term === term)
      this.#turn(`leader/${term}`, false, {
        kind: "leader-elected",
        text: `${name} has found the leader ${this.#name(leader)} again`,
        memberId: hexId(leader),
      });
    if (leader !== memberId) return;
    this.#noteLeader(term, leader);
    // Its log ends with the empty entry of its term.
    this.#leading = { after: this.dependencies.raft().last.index - 1 };
    this.#noteRevision();
  }

  /** How long this member has not heard each silent member, by id in hexadecimal. The count restarts with each new leader. */
  get silentMs(): Record<string, number> {
    const now = this.dependencies.wallClock();
    const silent = [...this.#presence].filter(([, { answers }]) => !answers);
    return Object.fromEntries(silent.map(([member, { since }]) => [hexId(member), now - since]));
  }

  /** Called twice a second. */
  tick(): void {
    const raft = this.dependencies.raft();
    const at = this.dependencies.clock.now();
    // After a pause, this process doesn't know yet what has happened meanwhile.
    if (at - this.#lastTick.at > SILENCE_MS) this.#steadySince = at;
    const isAtEnd = raft.commit < raft.last.index || raft.commit === this.#lastTick.commit;
    if (raft.leader !== undefined && raft.commit > 0 && raft.applied >= raft.commit && isAtEnd)
      this.#hasCaughtUp = true;
    this.#lastTick = { at, commit: raft.commit };
    const standsIn = this.#leaderless !== undefined;
    this.#exchange.tick(standsIn);
    this.#noteRevision();
    if (at - this.#steadySince < SILENCE_MS) return this.#presence.clear();
    this.#noteLeaderless();
    if (this.#leading?.seen !== undefined) this.#noteAlarms();
    if (this.#leading !== undefined)
      for (const peer of raft.peers) this.#notePresence(peer.member, answersLeader(peer));
    else if (standsIn)
      for (const { id } of this.#membership.members) this.#notePresence(id, this.#exchange.answers(id));
    if (this.#leading !== undefined || standsIn) this.#notePresence(this.options.memberId, true);
  }

  #name(member: MemberId): string {
    return member === this.options.memberId ? this.options.name : nameOf(this.#membership, member);
  }

  #record(id: string, event: Told, time = this.dependencies.wallClock()): void {
    this.#exchange.share({ events: [{ id, time, ...event }] });
  }

  #once(id: string, event: Told): void {
    if (!this.dependencies.store.events.some((known) => known.id === id)) this.#record(id, event);
  }

  /** Records that `subject` is on or off now, unless the timeline says so already. */
  #turn(subject: string, isOn: boolean, event: Told, time?: number): void {
    const turn = this.dependencies.store.turnOf(subject);
    if ((turn % 2 === 1) !== isOn) this.#record(`${subject}/${turn + 1}`, event, time);
  }

  #noteLeader(term: Term, leader: MemberId): void {
    this.#once(`elected/${term}`, {
      kind: "leader-elected",
      text: `${this.#name(leader)} is the leader of term ${term}`,
      memberId: hexId(leader),
    });
  }

  #noteLeaderless(): void {
    const lost = this.#leaderless;
    if (lost === undefined || lost.isTold || !this.#membership.founded) return;
    if (this.dependencies.wallClock() - lost.since < SILENCE_MS) return;
    lost.isTold = true;
    const { memberId, name } = this.options;
    const { of } = lost;
    const what =
      of === undefined
        ? "finds no leader"
        : of === memberId
          ? "has lost the leadership, and nobody has it"
          : `has lost the leader ${this.#name(of)}, and finds no other`;
    this.#turn(
      `leader/${lost.term}`,
      true,
      { kind: "leader-lost", text: `${name} ${what}`, memberId: hexId(of ?? memberId) },
      lost.since,
    );
  }

  #notePresence(member: MemberId, answers: boolean | undefined): void {
    if (answers === undefined || (!answers && !this.#hasStarted(member))) return;
    const now = this.dependencies.wallClock();
    if (this.#presence.get(member)?.answers !== answers) this.#presence.set(member, { answers, since: now });
    const found = this.#presence.get(member)!;
    const isLeader = this.#leading !== undefined;
    // Only the leader insists. Otherwise two members that see different things would correct each other for ever.
    if ((found.isTold && !isLeader) || (!answers && now - found.since < SILENCE_MS)) return;
    const name = this.#name(member);
    const memberId = hexId(member);
    // A member without a leader may itself be the one that is cut off.
    const down = isLeader ? `${name} is down` : `${name} doesn't answer ${this.options.name}`;
    const event = answers
      ? ({ kind: "member-back", text: `${name} is back` } as const)
      : ({ kind: "member-down", text: down } as const);
    this.#turn(
      `presence/${memberId}`,
      !answers,
      { ...event, memberId },
      answers || found.isTold ? now : found.since,
    );
    found.isTold = true;
  }

  /** A member that was just added isn't down. It publishes its name and addresses when it starts, but a healing gives it both before. */
  #hasStarted(member: MemberId): boolean {
    const { name = "", clientUrls = [] } = this.#membership.members.find(({ id }) => id === member) ?? {};
    const find = (prefix: string): EventRecord | undefined =>
      this.dependencies.store.events.find(({ id }) => id.startsWith(prefix));
    if (name === "") return false;
    const added = find(`added/${hexId(member)}`);
    if (added === undefined || find(`started/${hexId(member)}/`) !== undefined) return true;
    return clientUrls.length > 0 && this.dependencies.wallClock() - added.time >= START_MS;
  }

  #noteAlarms(): void {
    const active = new Map(
      this.#applied.condition.alarms.map((alarm) => [
        `alarm/${ALARM_NAMES[alarm.type]}/${hexId(alarm.memberId)}`,
        alarm,
      ]),
    );
    for (const [subject, { type, memberId }] of active) {
      const whose = memberId === 0n ? "" : ` for ${this.#name(memberId as MemberId)}`;
      const text = `alarm ${ALARM_NAMES[type]} was raised${whose}: ${ALARM_EFFECTS[type]}`;
      this.#turn(subject, true, { kind: "alarm-raised", text, memberId: hexId(memberId) });
    }
    const raised = this.dependencies.store.events.filter(({ kind }) => kind === "alarm-raised");
    const ended = new Map(raised.map((event) => [event.id.slice(0, event.id.lastIndexOf("/")), event]));
    for (const [subject, { text, memberId }] of ended)
      if (!active.has(subject))
        this.#turn(subject, false, {
          kind: "alarm-cleared",
          text: text.replace("raised", "cleared").replace(/: [^:]*$/, ""),
          memberId,
        });
  }

  /** Counts something that may happen often. */
  #sum(name: string, kind: EventKind, text: string): void {
    const now = this.dependencies.wallClock();
    const id = sumId(name, now);
    const known = this.dependencies.store.events.findLast((event) => event.id === id);
    // Another witness may have told it already.
    if (known?.text === text) return;
    // The latest part gives a sum its text.
    const until = Math.max(now, (known?.until ?? 0) + 1);
    const counter = `term ${this.#leadership?.term}`;
    const counts = { [counter]: (known?.counts?.[counter] ?? 0) + 1 };
    this.#record(id, { kind, text, until, counts }, now);
  }

  /** Only the leader knows when a revision is new. */
  #noteRevision(): void {
    const leading = this.#leading;
    const { index, revision } = this.#applied.position;
    if (leading === undefined || index < leading.after) return;
    const { seen } = leading;
    const time = this.dependencies.wallClock();
    leading.seen = { revision, time };
    if (revision <= (seen?.revision ?? this.dependencies.store.spans.at(-1)?.[1] ?? 0)) return;
    this.#exchange.share({
      spans: [
        seen === undefined ? [revision, revision, 0, time] : [seen.revision + 1, revision, seen.time, time],
      ],
    });
  }
}

/** A new leader counts all members as active at first. `undefined`: this one hasn't answered yet. */
function answersLeader({ active, match, state }: RaftStatus["peers"][number]): boolean | undefined {
  return active && match === 0 && state !== "snapshot" ? undefined : active;
}
