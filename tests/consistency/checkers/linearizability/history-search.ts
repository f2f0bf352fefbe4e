import { VisitedStates } from "./visited-states";

/** The model of a store that executes one operation after the other. */
export interface SearchModel<Operation, State> {
  /**
   * Returns the state after `operation`, or `undefined` if the operation can't have this response in `state`.
   * Doesn't change `state`.
   */
  step(state: State, operation: Operation): State | undefined;
  equal(a: State, b: State): boolean;
  /** A 32-bit hash. Equal states must have equal hashes. */
  hash(state: State): number;
}

/**
 * An operation for the search. If its outcome is unknown, it may happen at any time after its call, or never.
 */
export interface SearchEntry<Operation> {
  readonly operation: Operation;
  readonly calledAt: number;
  /** `undefined` if the outcome is unknown. */
  readonly returnedAt: number | undefined;
  /**
   * A key for the operation's effect, only for unknown outcomes. Operations with the same key have the same
   * effect, so only the first of them must be tried.
   */
  readonly effectKey: string;
  /**
   * Only for unknown outcomes: the time when a client first saw the written value; Infinity if none did.
   * Operations that were seen early are tried first.
   */
  readonly observedAt: number;
}

/**
 * The result of searching one segment, from which the search of the next one starts. All operations with a
 * response have been ordered. `remaining` has those with an unknown outcome that were not used.
 */
export interface SearchEnd<Operation, State> {
  readonly state: State;
  readonly remaining: readonly SearchEntry<Operation>[];
}

/**
 * The longest order that a search has found, the resulting state, and an operation that must come next but
 * can't.
 */
export interface LongestOrder<Operation, State> {
  readonly order: readonly Operation[];
  readonly state: State;
  readonly blocked: Operation;
}

interface CallNode<Operation> {
  readonly kind: "call";
  readonly entry: SearchEntry<Operation>;
  readonly entryIndex: number;
  /** Its position among all calls and returns. */
  readonly position: number;
  readonly partner: ReturnNode<Operation>;
  previous: Node<Operation>;
  next: Node<Operation>;
}

interface ReturnNode<Operation> {
  readonly kind: "return";
  readonly entry: SearchEntry<Operation>;
  readonly position: number;
  previous: Node<Operation>;
  next: Node<Operation>;
}

/** The start and end of the circular list. */
interface EndNode<Operation> {
  readonly kind: "end";
  previous: Node<Operation>;
  next: Node<Operation>;
}

type Node<Operation> = CallNode<Operation> | ReturnNode<Operation> | EndNode<Operation>;

/** Unknown operations with the same effect, in the order of their calls. */
interface UnknownGroup<Operation> {
  readonly members: readonly {
    readonly entry: SearchEntry<Operation>;
    readonly entryIndex: number;
    readonly position: number;
  }[];
  used: number;
}

/** A decision of the search, which backtracking can undo. */
type Frame<Operation, State> =
  | { readonly kind: "answered"; readonly node: CallNode<Operation>; readonly state: State }
  | {
      readonly kind: "unknown";
      readonly group: number;
      /** The return before which the operation was placed. */
      readonly node: ReturnNode<Operation>;
      readonly state: State;
    };

/**
 * The algorithm of Wing and Gong, with Lowe's optimisation ("Testing for linearizability", 2017). All calls
 * and returns are in a doubly linked list, ordered by time. An operation whose call comes before the first
 * return can be the next one. It is removed from the list, and put back if this leads to no solution. The set
 * of chosen operations is stored together with the resulting state, so that no such pair is tried twice.
 *
 * Operations with an unknown outcome have no return. They are kept separately and tried only if no other
 * operation fits, which happens when a read needs them. They may also be left out.
 */
export class HistorySearch<Operation, State> {
  readonly #end: EndNode<Operation>;
  readonly #groups: readonly UnknownGroup<Operation>[];
  readonly #visited: VisitedStates<State>;
  readonly #linearized: Uint32Array;
  readonly #stack: Frame<Operation, State>[] = [];
  #linearizedHash = 0;
  #state: State;
  #pendingCount: number;
  #started = false;
  /** The longest order so far. */
  deepest: LongestOrder<Operation, State> | undefined;

  /**
   * @param onStep Called with each step. Throws to stop the search. Its argument is the memory needed for one
   *   more state.
   */
  constructor(
    start: SearchEnd<Operation, State>,
    entries: readonly SearchEntry<Operation>[],
    private readonly model: SearchModel<Operation, State>,
    private readonly onStep: (addedBytes: number) => void,
  ) {
    this.#state = start.state;
    const { end, groups } = buildTimeline([...start.remaining, ...entries]);
    this.#end = end;
    this.#groups = groups;
    this.#pendingCount = entries.filter(({ returnedAt }) => returnedAt !== undefined).length;
    const count = start.remaining.length + entries.length;
    this.#linearized = new Uint32Array(Math.ceil(count / 32));
    this.#visited = new VisitedStates(model);
  }

  /**
   * Returns an order of all operations with a response that the model accepts, and another one with each
   * call. `undefined` if there are no more.
   */
  next(): SearchEnd<Operation, State> | undefined {
    let resumed = this.#started ? this.#backtrack() : { node: this.#end.next, group: 0 };
    if (!this.#started && this.#pendingCount === 0) {
      this.#started = true;
      return this.#currentEnd();
    }
    this.#started = true;
    while (resumed !== undefined) {
      if (!this.#advance(resumed.node, resumed.group)) {
        resumed = this.#backtrack();
        continue;
      }
      if (this.#pendingCount === 0) return this.#currentEnd();
      resumed = { node: this.#end.next, group: 0 };
    }
    return undefined;
  }

  /** The current order. */
  get order(): Operation[] {
    return this.#stack.map((frame) =>
      frame.kind === "answered"
        ? frame.node.entry.operation
        : this.#groups[frame.group]!.members[this.#usedBefore(frame)]!.entry.operation,
    );
  }

  #currentEnd(): SearchEnd<Operation, State> {
    const remaining = this.#groups.flatMap(({ members, used }) =>
      members.slice(used).map(({ entry }) => entry),
    );
    return { state: this.#state, remaining };
  }

  /**
   * Chooses the next operation that fits, starting with `node` and `group`.
   *
   * @returns False if there is none.
   */
  #advance(node: Node<Operation>, group: number): boolean {
    for (; node.kind === "call"; node = node.next) {
      const { operation } = node.entry;
      const state = this.model.step(this.#state, operation);
      if (state === undefined || !this.#isNew(node.entryIndex, state)) continue;
      this.#stack.push({ kind: "answered", node, state: this.#state });
      lift(node);
      this.#linearize(node.entryIndex, state);
      this.#pendingCount -= 1;
      return true;
    }
    if (node.kind === "end") return false;
    for (; group < this.#groups.length; group += 1) {
      const { members, used } = this.#groups[group]!;
      const first = members[used];
      if (first === undefined || first.position > node.position) continue;
      const state = this.model.step(this.#state, first.entry.operation);
      // An operation without an effect here can just as well be left out.
      if (
        state === undefined ||
        this.model.equal(state, this.#state) ||
        !this.#isNew(first.entryIndex, state)
      )
        continue;
      this.#stack.push({ kind: "unknown", group, node, state: this.#state });
      this.#groups[group]!.used += 1;
      this.#linearize(first.entryIndex, state);
      return true;
    }
    this.#recordDepth(node.entry.operation);
    return false;
  }

  /**
   * Undoes the last decision.
   *
   * @returns Where to continue the search; `undefined` if there was no decision.
   */
  #backtrack(): { readonly node: Node<Operation>; readonly group: number } | undefined {
    const frame = this.#stack.pop();
    if (frame === undefined) return undefined;
    this.#state = frame.state;
    if (frame.kind === "answered") {
      unlift(frame.node);
      this.#flip(frame.node.entryIndex);
      this.#pendingCount += 1;
      return { node: frame.node.next, group: 0 };
    }
    const group = this.#groups[frame.group]!;
    group.used -= 1;
    this.#flip(group.members[group.used]!.entryIndex);
    return { node: frame.node, group: frame.group + 1 };
  }

  #linearize(entryIndex: number, state: State): void {
    this.#flip(entryIndex);
    this.#state = state;
  }

  #isNew(entryIndex: number, state: State): boolean {
    this.#flip(entryIndex);
    const isNew = this.#visited.add(this.#linearized, this.#linearizedHash, state);
    this.#flip(entryIndex);
    this.onStep(isNew ? this.#linearized.byteLength + BYTES_PER_STATE : 0);
    return isNew;
  }

  #flip(entryIndex: number): void {
    this.#linearized[entryIndex >>> 5]! ^= 1 << (entryIndex & 31);
    this.#linearizedHash ^= zobristKey(entryIndex);
  }

  #recordDepth(blocked: Operation): void {
    if (this.deepest !== undefined && this.deepest.order.length >= this.#stack.length) return;
    this.deepest = { order: this.order, state: this.#state, blocked };
  }

  /** The index of the chosen operation in its group. */
  #usedBefore(frame: Frame<Operation, State> & { readonly kind: "unknown" }): number {
    let used = 0;
    for (const other of this.#stack) {
      if (other === frame) return used;
      if (other.kind === "unknown" && other.group === frame.group) used += 1;
    }
    return used;
  }
}

/** The approximate memory of a stored state without its bits. */
const BYTES_PER_STATE = 300;

function buildTimeline<Operation>(entries: readonly SearchEntry<Operation>[]): {
  readonly end: EndNode<Operation>;
  readonly groups: readonly UnknownGroup<Operation>[];
} {
  const moments = entries.flatMap((entry, entryIndex) => [
    { entry, at: entryIndex, time: entry.calledAt, isCall: true },
    ...(entry.returnedAt === undefined
      ? []
      : [{ entry, at: entryIndex, time: entry.returnedAt, isCall: false }]),
  ]);
  // At the same time, calls come before returns, because such operations may overlap.
  moments.sort((a, b) => a.time - b.time || Number(b.isCall) - Number(a.isCall));
  const returnPositions = new Map<number, number>();
  moments.forEach(({ at, isCall }, position) => {
    if (!isCall) returnPositions.set(at, position);
  });
  const end = { kind: "end" } as EndNode<Operation>;
  end.previous = end.next = end;
  const returns = new Map<number, ReturnNode<Operation>>();
  const groups = new Map<string, UnknownGroup<Operation>["members"][number][]>();
  moments.forEach(({ entry, at, isCall }, position) => {
    if (entry.returnedAt === undefined) {
      const group = groups.get(entry.effectKey) ?? [];
      group.push({ entry, entryIndex: at, position });
      groups.set(entry.effectKey, group);
    } else if (isCall) {
      const partner = { kind: "return", entry, position: returnPositions.get(at)! } as ReturnNode<Operation>;
      returns.set(at, partner);
      append(end, { kind: "call", entry, entryIndex: at, position, partner } as CallNode<Operation>);
    } else {
      append(end, returns.get(at)!);
    }
  });
  const sorted = [...groups.values()].sort((a, b) => firstSeen(a) - firstSeen(b));
  return { end, groups: sorted.map((members) => ({ members, used: 0 })) };
}

/**
 * The time when the value of a group's first operation was first read. Groups that nobody read keep the order
 * of their calls. The upper limit avoids subtracting infinities.
 */
function firstSeen([first]: UnknownGroup<unknown>["members"]): number {
  return Math.min(first!.entry.observedAt, Number.MAX_SAFE_INTEGER);
}

function append<Operation>(end: EndNode<Operation>, node: Node<Operation>): void {
  node.previous = end.previous;
  node.next = end;
  end.previous.next = node;
  end.previous = node;
}

function lift<Operation>({ previous, next, partner }: CallNode<Operation>): void {
  previous.next = next;
  next.previous = previous;
  // Read only now, because the call and the return may be neighbours.
  partner.previous.next = partner.next;
  partner.next.previous = partner.previous;
}

/** Undoes `lift`. Everything that was lifted later must already be back. */
function unlift<Operation>(node: CallNode<Operation>): void {
  const { partner } = node;
  partner.previous.next = partner;
  partner.next.previous = partner;
  node.previous.next = node;
  node.next.previous = node;
}

/**
 * Returns a 32-bit hash of an entry's index. XOR with it adds the entry to the hash of a set, or removes it
 * (Zobrist hashing).
 */
function zobristKey(entryIndex: number): number {
  let word = Math.imul(entryIndex + 1, 0x9e3779b1);
  word = Math.imul(word ^ (word >>> 15), 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return word ^ (word >>> 16);
}
