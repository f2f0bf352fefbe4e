import { invariant } from "@quorate/base";
import type { EntryId, MemberId, WitnessObjectState } from "@quorate/raft";
import { forbiddingEntry } from "../../../libs/witness/src/notes";
import type { Budget } from "./cases";
import type { MemberState, NamedEvent } from "./member-state";

/**
 * A whole cluster, and what the rules must remember of its past. A member's place in `members` is its id
 * minus one.
 */
export interface ClusterState {
  readonly members: readonly MemberState[];
  /**
   * The messages under way, in order. The link from member `a` to member `b` is at `a * members.length + b`.
   */
  readonly links: readonly (readonly NamedEvent[])[];
  /** Messages that have left the order of their links. */
  readonly late: readonly { readonly to: number; readonly message: NamedEvent }[];
  /** The store. An object's address is its place here. */
  readonly objects: readonly WitnessObjectState[];
  /** The progress notes, each beside its object. `at` is the place of its writer. */
  readonly notes: readonly { readonly object: string; readonly at: number; readonly committed: EntryId }[];
  /** The members at the beginning of the case. */
  readonly images: readonly MemberState[];
  readonly left: Budget;
  /** By term. */
  readonly leaders: readonly (number | undefined)[];
  /** Each committed entry, with the term of the leader that committed it. */
  readonly committed: readonly { readonly chain: number; readonly term: number }[];
  /** The commit index at the start of the only read. */
  readonly readFloor: number;
}

function placeOf(id: MemberId): number {
  return Number(id) - 1;
}

export function keyOf({
  members,
  links,
  late,
  objects,
  notes,
  left,
  leaders,
  committed,
  readFloor,
}: ClusterState): string {
  const parts: (string | number | undefined)[] = [
    readFloor,
    left.timeouts,
    left.writes,
    left.reads,
    left.changes,
    left.faults,
    left.notes,
    ...notes
      .map(({ object, at, committed }) => `${object} ${at} ${committed.term} ${committed.index}`)
      .sort(),
  ];
  for (const { number } of members) parts.push(number);
  for (const link of links) {
    for (const { name } of link) parts.push(name);
    parts.push("");
  }
  for (const { to, message } of late) parts.push(to, message.name);
  parts.push("");
  for (const object of objects) parts.push(nameOfState(object));
  // The hash of the last entry covers all earlier ones.
  parts.push("", committed.at(-1)?.chain);
  for (const { term } of committed) parts.push(term);
  return parts.concat("|", leaders).join();
}

/** Whether a note keeps a member from using an object in this state. */
export function isForbidden(
  { notes }: ClusterState,
  { status, log }: MemberState,
  object: string,
  found: WitnessObjectState,
): boolean {
  const noted = notes.flatMap((note) => (note.object === object ? note.committed : []));
  const lacks = ({ term, index }: EntryId): boolean => log[index - 1]?.term !== term;
  return forbiddingEntry(found, noted, { id: status.memberId, lacks }) !== undefined;
}

export function nameOfState(state: WitnessObjectState): string {
  return state.kind === "claimed" ? state.half.join("+") : state.kind;
}

/**
 * Lets an event happen to the member at a place, and checks the rules.
 *
 * @throws {InvariantError}
 */
export function afterEvent(state: ClusterState, at: number, event: NamedEvent): ClusterState {
  const { to: member, sent, readIndex } = state.members[at]!.after(event);
  let { links, leaders, committed, readFloor } = state;
  for (const { to, message } of sent) {
    const link = at * state.members.length + placeOf(to);
    links = links.with(link, [...links[link]!, message]);
  }
  const { role, term, commit } = member.status;
  const before = state.members[at]!.status;
  if (role === "leader" && (before.role !== "leader" || before.term !== term)) {
    invariant(leaders[term] === undefined, "a term has one election");
    leaders = Object.assign([...leaders], { [term]: at });
  }
  if (commit > committed.length)
    committed = [
      ...committed,
      ...member.log.slice(committed.length, commit).map(({ chain }) => ({ chain, term })),
    ];
  for (let index = 0; index < commit; index += 1)
    invariant(member.log[index]?.chain === committed[index]?.chain, "all members commit the same entries");
  if (readIndex !== undefined) {
    invariant(readIndex >= readFloor, "a read sees all earlier commits");
    readFloor = 0;
  }
  const next = { ...state, members: state.members.with(at, member), links, leaders, committed, readFloor };
  for (const each of next.members) if (each.status.role === "leader") checkLeader(each, next);
  return next;
}

function checkLeader({ status, log }: MemberState, { committed }: ClusterState): void {
  invariant(
    committed.every(({ chain, term }, index) => term >= status.term || log[index]?.chain === chain),
    "a leader has all entries that were committed before its term",
  );
}

/**
 * Checks the promise of a leader of two voters that either may be lost, unless a further change has begun.
 */
export function checkReserve(state: ClusterState): void {
  const { members, objects } = state;
  const newest = String(objects.length - 1);
  for (const { status } of members) {
    const { incoming, incomingObject } = status.configuration;
    if (
      status.witness?.isChangeFinished !== true ||
      incoming.length !== 2 ||
      incomingObject !== newest ||
      objects.at(-1)!.kind !== "open"
    )
      continue;
    for (const voter of incoming.map((id) => members[placeOf(id)]!))
      invariant(
        voter.status.repairUntil !== undefined ||
          (voter.goesOnAlone(newest) && !isForbidden(state, voter, newest, { kind: "open" })),
        "either voter can go on alone once a change is finished",
      );
  }
}
