import type { Revision } from "@quorate/mvcc";
import type {
  SourceId,
  StreamId,
  WatchCommand,
  WatchDelivery,
  WatcherNumber,
  WatcherSpec,
  WatchItem,
} from "./types";

/** The result of {@link WatchSubscriber.receive}. */
export type Received =
  | {
      readonly kind: "items";
      readonly items: readonly WatchItem[];
      /**
       * Identifies the delivery for `consumed`. It is unique over all streams, so that a late call can't acknowledge for a new
       * one.
       */
      readonly delivery: number;
    }
  /** The delivery was repeated or belongs to another stream. */
  | { readonly kind: "ignored" }
  /** A delivery was lost. The owner must open a new stream. */
  | { readonly kind: "broken" };

export interface Control {
  readonly ack: number;
  readonly firstCommand: number;
  readonly commands: readonly WatchCommand[];
}

/** The newest state of the store that a client has seen. The fan-out may lag behind it. */
export interface SeenRevision {
  /** A watcher of new events starts after this revision. */
  readonly revision: Revision;
  /** Everything before this revision is compacted. */
  readonly compactRevision: Revision;
}

const NOTHING_SEEN: SeenRevision = { revision: 0 as Revision, compactRevision: 0 as Revision };

interface Watched {
  readonly spec: WatcherSpec;
  /** The first revision not received yet. 0 for a watcher of new events until the source has told its start. */
  next: Revision;
  /** Events of `next` before this sub revision were received. */
  nextSub: number;
  readonly clientSeen: SeenRevision;
  /** Whether the current stream has created it. */
  confirmed: boolean;
  /** Whether the consumer got the "created" item. */
  announced: boolean;
}

/** The watchers of the current stream have received everything up to `revision`, except those in `behind`. */
interface Position {
  readonly revision: Revision;
  readonly behind: ReadonlySet<WatcherNumber>;
}

/**
 * The subscriber's side of a watch stream. It remembers the next revision of each watcher, so the owner can open a new stream
 * at any time, also with another fan-out, and the consumer gets every event once.
 */
export class WatchSubscriber {
  readonly #watchers = new Map<WatcherNumber, Watched>();
  #lastNumber = 0;
  #stream: StreamId | undefined;
  #source: SourceId | undefined;
  #received = 0;
  #consumed = 0;
  /** The number of deliveries on earlier streams. */
  #earlier = 0;
  #commands: WatchCommand[] = [];
  #firstCommand = 1;
  #position: Position = { revision: 0 as Revision, behind: new Set() };
  #seen = 0 as Revision;

  /** The current stream, or `undefined` before the first one. */
  get stream(): StreamId | undefined {
    return this.#stream;
  }

  /** The fan-out that serves the current stream, or `undefined` while none does. */
  get source(): SourceId | undefined {
    return this.#source;
  }

  /** The highest revision received so far, or 0. */
  get revision(): Revision {
    return this.#seen;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  get hasUnsentCommands(): boolean {
    return this.#commands.length > 0;
  }

  /**
   * @param spec If a watcher with `mergeWithNext` ends, the owner must give up the subscriber: a new stream would create the merged ones again.
   * @param next The first revision to receive. 0 means only new events.
   * @param clientSeen The newest state that the client has seen elsewhere.
   */
  create(spec: WatcherSpec, next: Revision, clientSeen = NOTHING_SEEN): WatcherNumber {
    this.#lastNumber += 1;
    const watcher = this.#lastNumber as WatcherNumber;
    const watched = { spec, next, nextSub: 0, clientSeen, confirmed: false, announced: false };
    this.#watchers.set(watcher, watched);
    if (this.#stream !== undefined) this.#commands.push(this.#creation(watcher, watched));
    return watcher;
  }

  cancel(watcher: WatcherNumber): void {
    if (this.#watchers.delete(watcher) && this.#stream !== undefined)
      this.#commands.push({ kind: "cancel", watcher });
  }

  /** Requests a progress item for these watchers, or for all if the list is empty. The request is lost if the stream breaks. */
  progress(watchers: readonly WatcherNumber[]): void {
    if (this.#stream !== undefined) this.#commands.push({ kind: "progress", watchers });
  }

  /** Starts a new stream. @returns Its first commands. */
  begin(stream: StreamId): readonly WatchCommand[] {
    this.#applyPosition();
    this.#moveMerged();
    this.#stream = stream;
    this.#source = undefined;
    this.#earlier += this.#received;
    this.#received = 0;
    this.#consumed = 0;
    this.#firstCommand = 1;
    this.#position = { revision: 0 as Revision, behind: new Set() };
    this.#commands = Array.from(this.#watchers, ([number, watched]) => {
      watched.confirmed = false;
      return this.#creation(number, watched);
    });
    return this.#commands;
  }

  /** True if the source still has past events to send to this watcher. */
  isBehind(watcher: WatcherNumber): boolean {
    return this.#position.behind.has(watcher);
  }

  /** Returns the next message to the source. It repeats each command until a delivery confirms it. */
  control(): Control {
    return { ack: this.#consumed, firstCommand: this.#firstCommand, commands: [...this.#commands] };
  }

  /**
   * Called when the consumer has taken all items up to this delivery.
   *
   * @returns Whether there is something new to acknowledge. Deliveries of earlier streams are not acknowledged.
   */
  consumed(delivery: number): boolean {
    const sequence = delivery - this.#earlier;
    if (sequence <= this.#consumed) return false;
    this.#consumed = sequence;
    return true;
  }

  /** Binds the stream to the first fan-out that serves it. @returns Whether `source` is that fan-out. */
  bind(source: SourceId, stream: StreamId): boolean {
    if (stream !== this.#stream) return false;
    this.#source ??= source;
    return source === this.#source;
  }

  receive(source: SourceId, delivery: WatchDelivery): Received {
    if (!this.bind(source, delivery.stream)) return { kind: "ignored" };
    const { items, sequence } = delivery;
    const expected = items.length > 0 ? this.#received + 1 : this.#received;
    if (sequence < expected) return { kind: "ignored" };
    if (sequence > expected) return { kind: "broken" };

    this.#received = sequence;
    this.#confirmCommands(delivery.commands);
    // Before the items, because the last position doesn't cover watchers that this delivery creates.
    if (delivery.behind.length > 0) this.#applyPosition();
    const forConsumer = items.flatMap((item) => this.#take(item));
    this.#moveTo(delivery);
    return { kind: "items", items: forConsumer, delivery: this.#earlier + sequence };
  }

  /** @returns The items that the consumer gets. */
  #take(item: WatchItem): readonly WatchItem[] {
    if (item.kind === "progress") return [item];
    if (item.kind === "events") return this.#takeEvents(item);
    const watched = this.#watchers.get(item.watcher);
    if (watched === undefined) return []; // it was cancelled
    switch (item.kind) {
      case "created": {
        if (watched.next === 0) {
          watched.next = item.next;
          this.#see((item.next - 1) as Revision);
        }
        watched.confirmed = true;
        if (watched.announced) return [];
        watched.announced = true;
        const { compactRevision } = watched.clientSeen;
        if (watched.next >= compactRevision) return [item];
        // The source doesn't know of the compaction yet and would still send events that the client knows to be compacted.
        this.cancel(item.watcher);
        return [item, { kind: "compacted", watcher: item.watcher, compactRevision }];
      }
      case "compacted":
        this.#watchers.delete(item.watcher);
        return [item];
    }
  }

  #takeEvents(item: Extract<WatchItem, { kind: "events" }>): readonly WatchItem[] {
    const receivers = item.watchers.filter((number) => {
      const watched = this.#watchers.get(number);
      const { next, nextSub = 0 } = item;
      if (watched === undefined || next < watched.next) return false;
      if (next === watched.next && nextSub <= watched.nextSub) return false;
      watched.next = next;
      watched.nextSub = nextSub;
      return true;
    });
    if (receivers.length === 0) return [];
    this.#see(item.revision);
    return [receivers.length === item.watchers.length ? item : { ...item, watchers: receivers }];
  }

  #moveTo({ revision, behind }: WatchDelivery): void {
    this.#see(revision);
    if (revision < this.#position.revision) return; // a later delivery was faster
    this.#position = { revision, behind: new Set(behind) };
  }

  /** Writes the position into each watcher. Doing this for every delivery would be slow with many watchers. */
  #applyPosition(): void {
    const { revision, behind } = this.#position;
    for (const [number, watched] of this.#watchers) {
      if (!watched.confirmed || behind.has(number) || watched.next > revision) continue;
      watched.next = (revision + 1) as Revision;
      watched.nextSub = 0;
    }
  }

  /**
   * Gives merged watchers the position of the first of them, because the next fan-out merges only equal positions. The fan-out has created
   * them all in one delivery, so a watcher without a "created" item of its own was merged.
   */
  #moveMerged(): void {
    let first: Watched | undefined;
    for (const watched of this.#watchers.values()) {
      if (watched.confirmed) first = watched;
      else if (first !== undefined) {
        watched.next = first.next;
        watched.nextSub = first.nextSub;
      }
      if (watched.spec.mergeWithNext !== true) first = undefined;
    }
  }

  #confirmCommands(commands: number): void {
    const done = commands - this.#firstCommand + 1;
    if (done <= 0) return;
    this.#commands = this.#commands.slice(done);
    this.#firstCommand = commands + 1;
  }

  #creation(watcher: WatcherNumber, { spec, next, nextSub, clientSeen }: Watched): WatchCommand {
    const seen = Math.max(this.#seen, clientSeen.revision) as Revision;
    return { kind: "create", watcher, spec, next, ...(nextSub > 0 ? { nextSub } : {}), seen };
  }

  #see(revision: Revision): void {
    if (revision > this.#seen) this.#seen = revision;
  }
}
