/**
 * All that can happen next in a cluster.
 *
 * The search has no time. A message may wait for ever, any member may time out, and a voter may claim any
 * half that it belongs to at any moment. So the result doesn't depend on the times at which the core would
 * claim.
 */
import { utf8 } from "@quorate/base";
import type { MemberId, WitnessObjectState } from "@quorate/raft";
import { entryForNextNote } from "../../../services/raft-node/src/witness/witness-rules";
import type { Budget, SearchCase } from "./cases";
import { isForbidden, nameOfState, type ClusterState } from "./cluster-state";
import type { NamedEvent } from "./member-state";
import type { Event } from "./searched-member";

export interface Move {
  /** The cluster with the changes outside its members. */
  readonly state: ClusterState;
  /** The place of the member that it concerns. */
  readonly at: number;
  readonly event?: NamedEvent;
  readonly fault?: string;
}

const MEMBER_FAULTS = [
  "crash",
  "crash-and-replay",
  "lose-entry",
  "lose-disk",
  "stall",
  "apply-slowly",
] as const;

export function* movesFrom(state: ClusterState, searchCase: SearchCase): Generator<Move> {
  const faults = state.left.faults > 0 ? searchCase.faults : [];
  yield* deliveries(state, searchCase.cutOff);
  if (faults.includes("messages")) yield* messageFaults(spend(state, "faults"));
  for (const [at, { isStalled, hasChangeToApply, status }] of state.members.entries()) {
    if (hasChangeToApply) yield { state, at, event: named({ kind: "apply-change" }) };
    if (isStalled) yield { state, at, event: named({ kind: "sync" }) };
    // A leader that times out is a fault of its own, because its heartbeats multiply the states.
    const mayTimeOut = status.role !== "leader" || searchCase.faults.includes("silence");
    if (state.left.timeouts > 0 && mayTimeOut)
      yield { state: spend(state, "timeouts"), at, event: named({ kind: "time-out" }) };
    if (status.established) yield* requests(state, at, searchCase);
    for (const kind of MEMBER_FAULTS)
      if (faults.includes(kind)) yield { state: spend(state, "faults"), at, event: named({ kind }) };
    const { incoming, incomingObject, outgoing, outgoingObject } = status.configuration;
    if (state.left.notes > 0) yield* noteMoves(spend(state, "notes"), at);
    if (
      faults.includes("old-image-before-a-note") ||
      (faults.includes("old-image") && isImageNoted(state, at, searchCase))
    )
      yield oldImage(spend(state, "faults"), at);
    if (incomingObject !== undefined)
      yield* storeMoves(state, at, { object: incomingObject, voters: incoming }, faults);
    if (outgoingObject !== undefined)
      yield* storeMoves(state, at, { object: outgoingObject, voters: outgoing }, faults);
  }
}

export function named(event: Event, detail = ""): NamedEvent {
  return { name: `${event.kind} ${detail}`, event };
}

export function deliveries(state: ClusterState, cutOff: readonly number[] = []): Move[] {
  const { members, links, late } = state;
  const moves: Move[] = late.map(({ to, message }, place) => ({
    state: { ...state, late: late.toSpliced(place, 1) },
    at: to,
    event: message,
  }));
  links.forEach((link, place) => {
    const isCut =
      cutOff.includes(Math.floor(place / members.length)) !== cutOff.includes(place % members.length);
    if (link.length > 0 && !isCut)
      moves.push({
        state: { ...state, links: links.with(place, link.slice(1)) },
        at: place % members.length,
        event: link[0]!,
      });
  });
  return moves;
}

function messageFaults(state: ClusterState): Move[] {
  const { members, links } = state;
  return links.flatMap(([message, ...rest], place) => {
    if (message === undefined) return [];
    const at = place % members.length;
    const late = [...state.late, { to: at, message }];
    return [
      { state: { ...state, links: links.with(place, []) }, at, fault: "a link loses its messages" },
      { state: { ...state, links: links.with(place, rest), late }, at, fault: "a message is overtaken" },
      { state: { ...state, late }, at, fault: "a message is repeated" },
    ];
  });
}

function requests(state: ClusterState, at: number, { changes }: SearchCase): Move[] {
  const { left, objects, committed } = state;
  const { term: expectedTerm } = state.members[at]!.status;
  const proposal = (kind: "propose" | "propose-configuration", text: string): NamedEvent =>
    named({ kind, id: 1, expectedTerm, data: utf8(text) }, text);
  const moves: Move[] = [];
  if (left.writes > 0)
    moves.push({ state: spend(state, "writes"), at, event: proposal("propose", `w${left.writes}`) });
  if (left.reads > 0)
    moves.push({
      state: { ...spend(state, "reads"), readFloor: committed.length },
      at,
      event: named({ kind: "read-index", id: 1 }),
    });
  for (const change of left.changes > 0 ? changes : [])
    moves.push({
      state: { ...spend(state, "changes"), objects: [...objects, { kind: "open" }] },
      at,
      event: proposal("propose-configuration", change.replace("@", `@${objects.length}`)),
    });
  return moves;
}

function noteMoves(state: ClusterState, at: number): Move[] {
  const { status } = state.members[at]!;
  const committed = entryForNextNote(status);
  const { incomingObject, outgoingObject } = status.configuration;
  return [incomingObject, outgoingObject].flatMap((object) => {
    if (object === undefined || committed === undefined) return [];
    const others = state.notes.filter((note) => note.object !== object || note.at !== at);
    return { state: { ...state, notes: [...others, { object, at, committed }] }, at, fault: "writes a note" };
  });
}

/**
 * What a member has written alone is gone with its disk. Its peer would then elect it without those writes,
 * so that must be cut off.
 */
function isImageNoted(state: ClusterState, at: number, { cutOff }: SearchCase): boolean {
  const [object] = state.objects;
  const image = state.images[at]!;
  const hasServedAlone = object!.kind === "claimed" && object!.half.includes(image.status.memberId);
  const lacksNoted = state.notes.some(({ committed }) => committed.index > image.log.length);
  return lacksNoted && (!hasServedAlone || cutOff !== undefined);
}

function oldImage(state: ClusterState, at: number): Move {
  const members = state.members
    .with(at, state.images[at]!)
    .map((one) => one.after(named({ kind: "crash" })).to);
  return {
    state: { ...state, members, links: state.links.map(() => []) },
    at,
    fault: "starts from an old image",
  };
}

function storeMoves(
  state: ClusterState,
  at: number,
  { object, voters }: { readonly object: string; readonly voters: readonly MemberId[] },
  faults: SearchCase["faults"],
): Move[] {
  const stored = state.objects[Number(object)]!;
  const move = (from: ClusterState, stores: WitnessObjectState, tells = stores): Move => ({
    state: { ...from, objects: from.objects.with(Number(object), stores) },
    at,
    event: named({ kind: "witness-answered", object, state: tells }, `${object} ${nameOfState(tells)}`),
  });
  const { memberId } = state.members[at]!.status;
  const claims = (): WitnessObjectState[] =>
    subsets(voters, voters.length >> 1)
      .filter((half) => half.includes(memberId))
      .map((half) => ({ kind: "claimed", half }));
  if (isForbidden(state, state.members[at]!, object, stored))
    return [move(state, stored, { kind: "missing" })];
  const results = stored.kind === "open" ? claims() : [stored];
  const moves = results.map((result) => move(state, result));
  if (faults.length === 0) return moves;
  const faulty = spend(state, "faults");
  if (faults.includes("answers")) {
    for (const result of results) moves.push(move(faulty, result, { kind: "unknown" }));
    moves.push(move(faulty, stored, { kind: "open" }));
  }
  if (faults.includes("deletion")) moves.push(move(faulty, { kind: "missing" }));
  if (faults.includes("ignored-condition")) for (const claim of claims()) moves.push(move(faulty, claim));
  if (faults.includes("reopening")) moves.push(move(faulty, { kind: "open" }));
  return moves;
}

function subsets(ids: readonly MemberId[], size: number): MemberId[][] {
  return size === 0
    ? [[]]
    : ids.flatMap((id, at) => subsets(ids.slice(at + 1), size - 1).map((rest) => [id, ...rest]));
}

function spend(state: ClusterState, what: keyof Budget): ClusterState {
  return { ...state, left: { ...state.left, [what]: state.left[what] - 1 } };
}
