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
export type ReceiveResult =
  | {
      readonly kind: "items";
      readonly items: readonly WatchItem[];
      /**
       * Identifies the delivery in a later call of `consumed`. It is unique across all streams, so that a
       * late call can't acknowledge a delivery of a newer stream.
       */
      readonly delivery: number;
    }
  /** The delivery was repeated or belongs to another stream. */
  | { readonly kind: "ignored" }
  /** A delivery was lost. The owner must open a new stream. */
  | { readonly kind: "broken" };

/**
 * A message from the subscriber to the fan-out: its acknowledgement, and the commands that aren't confirmed
 * yet.
 */
export interface SubscriberControl {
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

/** The subscriber's state of one watcher. */
interface WatcherState {
  readonly spec: WatcherSpec;
  /**
   * The first revision not received yet. For a watcher of new events it is 0 until the fan-out reports its
   * start revision.
   */
  next: Revision;
  /** Events of `next` before this sub revision were received. */
  nextSub: number;
  readonly clientSeen: SeenRevision;
  /** Whether the fan-out has confirmed the watcher's creation on the current stream. */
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
 * The subscriber's side of a watch stream. It remembers the next revision of each watcher, so the owner can
 * open a new stream at any time, also with another fan-out, and the consumer gets every event once.
 */
export class WatchSubscriber {
  readonly #watchers = new Map<WatcherNumber, WatcherState>();
  #lastNumber = 0;
  #stream: StreamId | undefined;
  #source: SourceId | undefined;
  #receivedSequence = 0;
  #consumedSequence = 0;
  /** The number of deliveries on earlier streams. */
  #earlierDeliveries = 0;
  #commands: WatchCommand[] = [];
  #firstCommand = 1;
  #position: Position = { revision: 0 as Revision, behind: new Set() };
  #highestRevision = 0 as Revision;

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
    return this.#highestRevision;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  get hasUnsentCommands(): boolean {
    return this.#commands.length > 0;
  }

  /**
   * Creates a watcher, and returns its number.
   *
   * @param spec If a watcher with `mergeWithNext` ends, the owner must discard the subscriber: a new stream
   *   would create the merged watchers again.
   * @param next The first revision to receive. 0 means only new events.
   * @param clientSeen The newest state that the client has seen elsewhere.
   */
  create(spec: WatcherSpec, next: Revision, clientSeen = NOTHING_SEEN): WatcherNumber {
    this.#lastNumber += 1;
    const watcher = this.#lastNumber as WatcherNumber;
    const state = { spec, next, nextSub: 0, clientSeen, confirmed: false, announced: false };
    this.#watchers.set(watcher, state);
    if (this.#stream !== undefined) this.#commands.push(this.#toCreateCommand(watcher, state));
    return watcher;
  }

  cancel(watcher: WatcherNumber): void {
    if (this.#watchers.delete(watcher) && this.#stream !== undefined)
      this.#commands.push({ kind: "cancel", watcher });
  }

  /**
   * Requests a progress item for these watchers, or for all if the list is empty. The request is lost if the
   * stream breaks.
   */
  progress(watchers: readonly WatcherNumber[]): void {
    if (this.#stream !== undefined) this.#commands.push({ kind: "progress", watchers });
  }

  /**
   * Starts a new stream.
   *
   * @returns Its first commands.
   */
  begin(stream: StreamId): readonly WatchCommand[] {
    this.#applyPosition();
    this.#alignMergedWatchers();
    this.#stream = stream;
    this.#source = undefined;
    this.#earlierDeliveries += this.#receivedSequence;
    this.#receivedSequence = 0;
    this.#consumedSequence = 0;
    this.#firstCommand = 1;
    this.#position = { revision: 0 as Revision, behind: new Set() };
    this.#commands = Array.from(this.#watchers, ([number, state]) => {
      state.confirmed = false;
      return this.#toCreateCommand(number, state);
    });
    return this.#commands;
  }

  /** True if the source still has past events to send to this watcher. */
  isBehind(watcher: WatcherNumber): boolean {
    return this.#position.behind.has(watcher);
  }

  /** Returns the next message to the source. It repeats each command until a delivery confirms it. */
  control(): SubscriberControl {
    return { ack: this.#consumedSequence, firstCommand: this.#firstCommand, commands: [...this.#commands] };
  }

  /**
   * Called when the consumer has taken all items up to this delivery.
   *
   * @returns Whether there is something new to acknowledge. Deliveries of earlier streams are not
   *   acknowledged.
   */
  consumed(delivery: number): boolean {
    const sequence = delivery - this.#earlierDeliveries;
    if (sequence <= this.#consumedSequence) return false;
    this.#consumedSequence = sequence;
    return true;
  }

  /**
   * Binds the stream to the first fan-out that serves it.
   *
   * @returns Whether `source` is that fan-out.
   */
  bind(source: SourceId, stream: StreamId): boolean {
    if (stream !== this.#stream) return false;
    this.#source ??= source;
    return source === this.#source;
  }

  receive(source: SourceId, delivery: WatchDelivery): ReceiveResult {
    if (!this.bind(source, delivery.stream)) return { kind: "ignored" };
    const { items, sequence } = delivery;
    const expected = items.length > 0 ? this.#receivedSequence + 1 : this.#receivedSequence;
    if (sequence < expected) return { kind: "ignored" };
    if (sequence > expected) return { kind: "broken" };

    this.#receivedSequence = sequence;
    this.#confirmCommands(delivery.commands);
    // The last position must be applied before the items, because it doesn't cover the watchers that this
    // delivery creates.
    if (delivery.behind.length > 0) this.#applyPosition();
    const forConsumer = items.flatMap((item) => this.#processItem(item));
    this.#updatePosition(delivery);
    return { kind: "items", items: forConsumer, delivery: this.#earlierDeliveries + sequence };
  }

  /** Updates the watchers' state for one item, and returns the items that the consumer gets. */
  #processItem(item: WatchItem): readonly WatchItem[] {
    if (item.kind === "progress") return [item];
    if (item.kind === "events") return this.#processEvents(item);
    const state = this.#watchers.get(item.watcher);
    if (state === undefined) return []; // it was cancelled
    switch (item.kind) {
      case "created": {
        if (state.next === 0) {
          state.next = item.next;
          this.#observeRevision((item.next - 1) as Revision);
        }
        state.confirmed = true;
        if (state.announced) return [];
        state.announced = true;
        const { compactRevision } = state.clientSeen;
        if (state.next >= compactRevision) return [item];
        // The source doesn't know of the compaction yet and would still send events that the client knows to
        // be compacted.
        this.cancel(item.watcher);
        return [item, { kind: "compacted", watcher: item.watcher, compactRevision }];
      }
      case "compacted":
        this.#watchers.delete(item.watcher);
        return [item];
    }
  }

  #processEvents(item: Extract<WatchItem, { kind: "events" }>): readonly WatchItem[] {
    const receivers = item.watchers.filter((number) => {
      const state = this.#watchers.get(number);
      const { next, nextSub = 0 } = item;
      if (state === undefined || next < state.next) return false;
      if (next === state.next && nextSub <= state.nextSub) return false;
      state.next = next;
      state.nextSub = nextSub;
      return true;
    });
    if (receivers.length === 0) return [];
    this.#observeRevision(item.revision);
    return [receivers.length === item.watchers.length ? item : { ...item, watchers: receivers }];
  }

  #updatePosition({ revision, behind }: WatchDelivery): void {
    this.#observeRevision(revision);
    if (revision < this.#position.revision) return; // a later delivery arrived first
    this.#position = { revision, behind: new Set(behind) };
  }

  /**
   * Writes the position into each watcher. Doing this for every delivery would be slow with many watchers.
   */
  #applyPosition(): void {
    const { revision, behind } = this.#position;
    for (const [number, state] of this.#watchers) {
      if (!state.confirmed || behind.has(number) || state.next > revision) continue;
      state.next = (revision + 1) as Revision;
      state.nextSub = 0;
    }
  }

  /**
   * Gives merged watchers the position of the first of them, because the next fan-out merges only equal
   * positions. The fan-out has created them all in one delivery, so a watcher without a "created" item of its
   * own was merged.
   */
  #alignMergedWatchers(): void {
    let first: WatcherState | undefined;
    for (const state of this.#watchers.values()) {
      if (state.confirmed) first = state;
      else if (first !== undefined) {
        state.next = first.next;
        state.nextSub = first.nextSub;
      }
      if (state.spec.mergeWithNext !== true) first = undefined;
    }
  }

  #confirmCommands(commands: number): void {
    const confirmedCount = commands - this.#firstCommand + 1;
    if (confirmedCount <= 0) return;
    this.#commands = this.#commands.slice(confirmedCount);
    this.#firstCommand = commands + 1;
  }

  #toCreateCommand(watcher: WatcherNumber, { spec, next, nextSub, clientSeen }: WatcherState): WatchCommand {
    const seen = Math.max(this.#highestRevision, clientSeen.revision) as Revision;
    return { kind: "create", watcher, spec, next, ...(nextSub > 0 ? { nextSub } : {}), seen };
  }

  #observeRevision(revision: Revision): void {
    if (revision > this.#highestRevision) this.#highestRevision = revision;
  }
}
