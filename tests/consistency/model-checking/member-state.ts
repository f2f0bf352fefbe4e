/**
 * The states of one member, as a graph that grows on demand.
 *
 * A cluster has millions of states, but they combine only thousands of states of its members. So the real
 * core computes each step of a member once, and the search looks it up from then on. A core can't be copied.
 * To continue from a state, a new core takes all events that first led there.
 */
import { invariant } from "@quorate/base";
import type { Configuration, Entry, LogIndex, MemberId, RaftEffect, RaftStatus } from "@quorate/raft";
import { fingerprint } from "./fingerprint";
import { SearchedMember, TIMEOUT_TICKS, type Event } from "./searched-member";

/** An event with a name that no other event has. */
export interface NamedEvent {
  readonly name: string;
  readonly event: Event;
}

export interface Step {
  readonly to: MemberState;
  readonly sent: readonly { readonly to: MemberId; readonly message: NamedEvent }[];
  readonly readIndex: LogIndex | undefined;
}

interface Graph {
  readonly create: () => SearchedMember;
  readonly states: Map<string, MemberState>;
}

const messageNames = new Map<string, string>();

export class MemberState {
  readonly number: number;
  readonly status: RaftStatus;
  /** The log in memory. */
  readonly log: readonly Entry[];
  readonly isStalled: boolean;
  readonly hasChangeToApply: boolean;
  readonly #steps = new Map<string, Step>();
  readonly #goesOnWith = new Map<string, boolean>();

  private constructor(
    { member, isStalled }: SearchedMember,
    private readonly history: readonly Event[],
    private readonly graph: Graph,
  ) {
    this.number = graph.states.size;
    this.status = member.raft.status();
    this.log = [...member.writes].reduce(
      (log, { truncateFrom = Infinity, entries }) => [...log.slice(0, truncateFrom - 1), ...entries],
      member.disk.entries,
    );
    this.isStalled = isStalled;
    this.hasChangeToApply = member.applies.size > 0;
  }

  static first(id: MemberId, bootstrap: Configuration): MemberState {
    const create = (): SearchedMember => new SearchedMember(id, bootstrap);
    invariant(Object.keys(create().member.raft).length > 0, "the search runs with open-fields.ts");
    return MemberState.#of(create(), [], { create, states: new Map() });
  }

  /** @throws {InvariantError} */
  after({ name, event }: NamedEvent): Step {
    const known = this.#steps.get(name);
    if (known !== undefined) return known;
    const searched = this.#replay();
    const effects = searched.take(event);
    const step = {
      to: MemberState.#of(searched, [...this.history, event], this.graph),
      sent: sentBy(searched, effects),
      readIndex: effects.find((effect) => effect.kind === "read-ready")?.index,
    };
    this.#steps.set(name, step);
    return step;
  }

  /**
   * Whether it would lead alone after a power cut, by the core's own timing, if the store had only this open
   * object.
   */
  goesOnAlone(open: string): boolean {
    const known = this.#goesOnWith.get(open);
    if (known !== undefined) return known;
    const searched = this.#replay();
    searched.take({ kind: "crash-and-replay" });
    for (let tick = 0; tick < 4 * TIMEOUT_TICKS; tick += 1) {
      searched.take({ kind: "apply-change" });
      for (const effect of searched.take({ kind: "tick" }))
        if (effect.kind === "ask-witness" && effect.object === open && effect.claim !== undefined)
          searched.take({
            kind: "witness-answered",
            object: open,
            state: { kind: "claimed", half: effect.claim },
          });
    }
    const { established } = searched.member.raft.status();
    this.#goesOnWith.set(open, established);
    return established;
  }

  #replay(): SearchedMember {
    const searched = this.graph.create();
    for (const event of this.history) searched.take(event);
    return searched;
  }

  static #of(searched: SearchedMember, history: readonly Event[], graph: Graph): MemberState {
    const key = fingerprint(searched);
    if (!graph.states.has(key)) graph.states.set(key, new MemberState(searched, history, graph));
    return graph.states.get(key)!;
  }
}

function sentBy({ member }: SearchedMember, effects: readonly RaftEffect[]): Step["sent"] {
  return effects
    .flatMap((effect) => (effect.kind === "send" ? effect.envelopes : []))
    .map(({ to, message }) => {
      const event = {
        kind: "receive",
        from: member.id,
        incarnation: member.disk.incarnation,
        message,
      } as const;
      const key = fingerprint(event);
      if (!messageNames.has(key)) messageNames.set(key, messageNames.size.toString(36));
      return { to, message: { name: messageNames.get(key)!, event } };
    });
}
