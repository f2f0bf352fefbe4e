import type { etcdserverpb } from "@quorate/protocol";
import { EtcdWatch } from "../../harness/etcd-watch";
import { eventually, NotInTimeError } from "../../harness/eventually";
import { inShort } from "./abbreviate";

type Creation = etcdserverpb.WatchCreateRequest.$Properties;
type Event = etcdserverpb.WatchResponse["events"][number];

interface SeenEvent {
  readonly revision: number;
  readonly text: string;
}

/** The events of one watcher that are not compared yet. */
interface Heard {
  events: SeenEvent[];
  revision: number;
}

/** Creates the same watchers at both servers. All must get the same events in the same order. */
export class WatchedPair {
  readonly #quorate: WatchedStream;
  readonly #etcd: WatchedStream;
  #compared = 0;

  /** @param creations Each with a `watchId` of its own. */
  constructor(
    addresses: { readonly quorate: string; readonly etcd: string },
    creations: readonly Creation[],
  ) {
    this.#quorate = new WatchedStream(addresses.quorate, creations);
    this.#etcd = new WatchedStream(addresses.etcd, creations);
  }

  /** The number of compared events. */
  get compared(): number {
    return this.#compared;
  }

  /** Waits until both servers have created all watchers, which may miss earlier changes. */
  async untilCreated(withinMs: number): Promise<void> {
    const streams = [this.#quorate, this.#etcd];
    await eventually("all watchers to be created", { withinMs }, () =>
      streams.every(({ isCreated }) => isCreated),
    );
  }

  /**
   * Waits until all watchers have all events up to `revision`. This revision must change a key that all of
   * them watch.
   *
   * @param quietMs The longest time without any event. The events of a slow machine may take longer in total.
   * @returns The first difference or missing event, if any.
   */
  async fault(revision: number, quietMs: number): Promise<string | undefined> {
    let difference: string | undefined;
    const isDone = (): boolean => {
      difference ??= this.#compare();
      if (difference !== undefined) return true;
      return [this.#quorate, this.#etcd].every((stream) => stream.hasNothingLeftOf(revision));
    };
    const received = this.#received;
    try {
      await eventually(`events up to revision ${revision}`, { withinMs: quietMs }, isDone);
      return difference;
    } catch (error) {
      if (!(error instanceof NotInTimeError)) throw error;
      if (this.#received > received) return await this.fault(revision, quietMs);
      const [quorate, etcd] = [this.#quorate, this.#etcd].map((stream) => stream.stateAt(revision));
      return `${error.message}. Quorate: ${quorate}. etcd: ${etcd}`;
    }
  }

  close(): void {
    this.#quorate.close();
    this.#etcd.close();
  }

  get #received(): number {
    return this.#quorate.received + this.#etcd.received;
  }

  /** Compares the events that both servers have sent, and drops them. */
  #compare(): string | undefined {
    for (const [id, expected] of this.#etcd.heard) {
      const actual = this.#quorate.heard.get(id)!;
      const count = Math.min(expected.events.length, actual.events.length);
      for (let at = 0; at < count; at += 1) {
        const should = expected.events[at]!.text;
        const is = actual.events[at]!.text;
        if (should !== is) return `watcher ${id} was sent the event ${is}, but etcd's is ${should}`;
      }
      expected.events = expected.events.slice(count);
      actual.events = actual.events.slice(count);
      this.#compared += count;
    }
    return undefined;
  }
}

class WatchedStream {
  readonly heard: ReadonlyMap<number, Heard>;
  /** The number of events so far. */
  received = 0;
  readonly #watch: EtcdWatch;
  #created = 0;
  #canceled: string | undefined;

  constructor(address: string, creations: readonly Creation[]) {
    this.heard = new Map(creations.map(({ watchId }) => [Number(watchId), { events: [], revision: 0 }]));
    this.#watch = new EtcdWatch(address, {}, (response) => this.#take(response));
    for (const creation of creations) this.#watch.create(creation);
  }

  get isCreated(): boolean {
    return this.#created === this.heard.size;
  }

  /** Whether all watchers have reached `revision` and everything up to it was compared. */
  hasNothingLeftOf(revision: number): boolean {
    this.#watch.responses.length = 0; // large responses would fill the memory
    return [...this.heard.values()].every(
      (heard) => heard.revision >= revision && (heard.events[0]?.revision ?? Infinity) > revision,
    );
  }

  /** Describes the stream's watchers when events up to `revision` are missing or have no counterpart. */
  stateAt(revision: number): string {
    const all = [...this.heard.values()];
    const behind = all.filter((heard) => heard.revision < revision);
    const more = all.reduce((sum, { events }) => sum + events.length, 0);
    return [
      `${behind.length} of ${all.length} watchers are behind`,
      ...(behind[0] === undefined ? [] : [`the first at revision ${behind[0].revision}`]),
      `${more} events have no counterpart`,
      ...(this.#canceled === undefined ? [] : [`a watcher was canceled: ${this.#canceled}`]),
      ...(this.#watch.ended === undefined ? [] : [`the stream ended: ${inShort(this.#watch.ended)}`]),
    ].join(", ");
  }

  close(): void {
    this.#watch.close();
  }

  #take({ watchId, created, canceled, cancelReason, events }: etcdserverpb.WatchResponse): void {
    if (created) this.#created += 1;
    if (canceled) this.#canceled = cancelReason || "no reason given";
    const heard = this.heard.get(Number(watchId));
    if (heard === undefined) return;
    this.received += events.length;
    for (const event of events) {
      const revision = Number(event.kv?.modRevision);
      heard.events.push({ revision, text: eventInShort(event) });
      heard.revision = revision;
    }
  }
}

function eventInShort({ type, kv, prevKv }: Event): string {
  const version = (of: Event["kv"]): string =>
    of
      ? `${inShort(of.key)} = ${inShort(of.value)} (${inShort(of.createRevision)}/${inShort(of.modRevision)}, version ` +
        `${inShort(of.version)}, lease ${inShort(of.lease)})`
      : "nothing";
  return `${type === 1 ? "DELETE" : "PUT"} ${version(kv)} after ${version(prevKv)}`;
}
