// Visits every state of small clusters with a witness. The arguments name the cases. Default: all that keep
// the protocol's assumptions.
import { invariant, InvariantError } from "@quorate/base";
import type { MemberId } from "@quorate/raft";
import { describeMessage } from "../../../libs/raft/testing/describe";
import { BROKEN_ASSUMPTIONS, CASES, LONG_CASES, type SearchCase } from "./cases";
import { afterEvent, checkReserve, keyOf, type ClusterState } from "./cluster-state";
import { MemberState } from "./member-state";
import { deliveries, movesFrom, named, type Move } from "./moves";

/** Member 1 leads, and nothing is under way. */
function firstState({ voters, others, hasObject, budget }: SearchCase): ClusterState {
  const ids = Array.from({ length: voters + others }, (_, at) => BigInt(at + 1) as MemberId);
  const bootstrap = {
    incoming: ids.slice(0, voters),
    outgoing: [],
    learners: [],
    ...(hasObject && { incomingObject: "0" }),
  };
  const members = ids.map((id) => MemberState.first(id, bootstrap));
  const links = ids.flatMap(() => ids.map(() => []));
  const past = { leaders: [], committed: [], readFloor: 0 };
  let state = afterEvent(
    { members, links, late: [], objects: [{ kind: "open" }], notes: [], images: [], left: budget, ...past },
    0,
    named({ kind: "time-out" }),
  );
  for (let [move] = deliveries(state); move !== undefined; [move] = deliveries(state)) state = after(move);
  return { ...state, images: state.members };
}

function after({ state, at, event }: Move): ClusterState {
  return event === undefined ? state : afterEvent(state, at, event);
}

function describeMove({ at, event, fault }: Move): string {
  const what =
    event?.event.kind === "receive"
      ? `from n${event.event.from}: ${describeMessage(event.event.message)}`
      : event?.name;
  return `  n${at + 1} ${what ?? fault}`;
}

/** @returns False if a rule was broken. The way there is printed. */
function search(name: string, searchCase: SearchCase): boolean {
  const seen = new Set<string>();
  const path: Move[] = [];
  let takeovers = 0;
  const visit = (state: ClusterState): void => {
    const { size } = seen;
    if (seen.add(keyOf(state)).size === size) return;
    checkReserve(state);
    if (state.members.some(({ status }, at) => at > 0 && status.established)) takeovers += 1;
    for (const move of movesFrom(state, searchCase)) {
      path.push(move);
      visit(after(move));
      path.pop();
    }
  };
  try {
    visit(firstState(searchCase));
    invariant(takeovers > 0, "a case reaches a second leader");
  } catch (error) {
    if (!(error instanceof InvariantError)) throw error;
    console.log([`${name}: ${error.message}`, ...path.map(describeMove)].join("\n"));
    return false;
  }
  console.log(`${name}: all rules hold in ${seen.size} states`);
  return true;
}

const all: Partial<Record<string, SearchCase>> = { ...CASES, ...LONG_CASES, ...BROKEN_ASSUMPTIONS };
for (const name of process.argv.length > 2
  ? process.argv.slice(2)
  : Object.keys({ ...CASES, ...LONG_CASES })) {
  const searchCase = all[name];
  if (searchCase === undefined)
    throw new TypeError(`There is no case ${name}. Choose from ${Object.keys(all).join(", ")}.`);
  if (!search(name, searchCase)) process.exitCode = 1;
}
