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
  /** The delivery is a duplicate, or belongs to another watch stream. */
  | { readonly kind: "ignored" }
  /** An earlier delivery was lost. The subscriber's owner must open a new watch stream. */
  | { readonly kind: "broken" };

/**
 * A message from the subscriber to the fan-out. The message acknowledges deliveries, and repeats the commands
 * that the fan-out has not confirmed yet.
 */
export interface SubscriberControl {
  /** The sequence number of the last delivery that the consumer has taken. */
  readonly ack: number;
  /** The sequence number of the first entry in `commands`. */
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
  /** Within the revision `next`, the events before this sub revision have been received. */
  nextSub: number;
  /** The newest state of the store that the client had seen when it created the watcher. */
  readonly clientSeen: SeenRevision;
  /** Whether the fan-out has confirmed the watcher's creation on the current stream. */
  confirmed: boolean;
  /** Whether the "created" notification has been passed on to the consumer of the watch. */
  announced: boolean;
}

/**
 * How far the current stream has come. Its watchers have received all events up to `revision`, except the
 * watchers in `behind`.
 */
interface StreamPosition {
  readonly revision: Revision;
  readonly behind: ReadonlySet<WatcherNumber>;
}

/**
 * The subscriber's side of a watch stream. It remembers the next revision of each watcher, so the owner can
 * open a new stream at any time, also with another fan-out, and the consumer gets every event once.
 */
export class WatchSubscriber {
  readonly #watchers = new Map<WatcherNumber, WatcherState>();
  #lastWatcherNumber = 0;
  #streamId: StreamId | undefined;
  #fanOutId: SourceId | undefined;
  /** The sequence number of the last delivery received on the current stream. */
  #receivedSequence = 0;
  /** The sequence number of the last delivery whose items the consumer has taken. */
  #consumedSequence = 0;
  /** The number of deliveries on earlier streams. */
  #earlierStreamsDeliveryCount = 0;
  #unconfirmedCommands: WatchCommand[] = [];
  #firstUnconfirmedCommandNumber = 1;
  #position: StreamPosition = { revision: 0 as Revision, behind: new Set() };
  #highestRevision = 0 as Revision;

  /** The current stream, or `undefined` before the first one. */
  get stream(): StreamId | undefined {
    return this.#streamId;
  }

  /** The fan-out that serves the current stream, or `undefined` while none does. */
  get source(): SourceId | undefined {
    return this.#fanOutId;
  }

  /** The highest revision received so far, or 0. */
  get revision(): Revision {
    return this.#highestRevision;
  }

  get watcherCount(): number {
    return this.#watchers.size;
  }

  get hasUnsentCommands(): boolean {
    return this.#unconfirmedCommands.length > 0;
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
    this.#lastWatcherNumber += 1;
    const watcherNumber = this.#lastWatcherNumber as WatcherNumber;
    const state = { spec, next, nextSub: 0, clientSeen, confirmed: false, announced: false };
    this.#watchers.set(watcherNumber, state);
    if (this.#streamId !== undefined)
      this.#unconfirmedCommands.push(this.#toCreateCommand(watcherNumber, state));
    return watcherNumber;
  }

  cancel(watcher: WatcherNumber): void {
    if (this.#watchers.delete(watcher) && this.#streamId !== undefined)
      this.#unconfirmedCommands.push({ kind: "cancel", watcher });
  }

  /**
   * Requests a progress item for these watchers, or for all if the list is empty. The request is lost if the
   * stream breaks.
   */
  progress(watchers: readonly WatcherNumber[]): void {
    if (this.#streamId !== undefined) this.#unconfirmedCommands.push({ kind: "progress", watchers });
  }

  /**
   * Switches to a new watch stream.
   *
   * @returns The commands that create all existing watchers on the new stream.
   */
  begin(stream: StreamId): readonly WatchCommand[] {
    this.#applyPosition();
    this.#alignMergedWatchers();
    this.#streamId = stream;
    this.#fanOutId = undefined;
    this.#earlierStreamsDeliveryCount += this.#receivedSequence;
    this.#receivedSequence = 0;
    this.#consumedSequence = 0;
    this.#firstUnconfirmedCommandNumber = 1;
    this.#position = { revision: 0 as Revision, behind: new Set() };
    this.#unconfirmedCommands = Array.from(this.#watchers, ([number, state]) => {
      state.confirmed = false;
      return this.#toCreateCommand(number, state);
    });
    return this.#unconfirmedCommands;
  }

  /** True if the fan-out still has past events to send to this watcher. */
  isBehind(watcher: WatcherNumber): boolean {
    return this.#position.behind.has(watcher);
  }

  /**
   * Returns the next control message for the fan-out. Each command is repeated until a delivery confirms it.
   */
  control(): SubscriberControl {
    return {
      ack: this.#consumedSequence,
      firstCommand: this.#firstUnconfirmedCommandNumber,
      commands: [...this.#unconfirmedCommands],
    };
  }

  /**
   * Called when the consumer has taken all items up to this delivery.
   *
   * @returns Whether there is something new to acknowledge. Deliveries of earlier streams are not
   *   acknowledged.
   */
  consumed(delivery: number): boolean {
    const sequence = delivery - this.#earlierStreamsDeliveryCount;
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
    if (stream !== this.#streamId) return false;
    this.#fanOutId ??= source;
    return source === this.#fanOutId;
  }

  receive(source: SourceId, delivery: WatchDelivery): ReceiveResult {
    if (!this.bind(source, delivery.stream)) return { kind: "ignored" };
    const { items, sequence } = delivery;
    const expectedSequence = items.length > 0 ? this.#receivedSequence + 1 : this.#receivedSequence;
    if (sequence < expectedSequence) return { kind: "ignored" };
    if (sequence > expectedSequence) return { kind: "broken" };

    this.#receivedSequence = sequence;
    this.#confirmCommands(delivery.commands);
    // Copy the revision that the previous delivery reported into the watchers' state now, before the items
    // are processed. That revision doesn't apply to the watchers that this delivery creates.
    if (delivery.behind.length > 0) this.#applyPosition();
    const itemsForConsumer = items.flatMap((item) => this.#processItem(item));
    this.#updatePosition(delivery);
    return { kind: "items", items: itemsForConsumer, delivery: this.#earlierStreamsDeliveryCount + sequence };
  }

  /** Updates the watchers' state for one item, and returns the items that the consumer gets. */
  #processItem(item: WatchItem): readonly WatchItem[] {
    if (item.kind === "progress") return [item];
    if (item.kind === "events") return this.#processEvents(item);
    const state = this.#watchers.get(item.watcher);
    if (state === undefined) return []; // the watcher was cancelled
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
        // The client knows that the start revision is compacted. The fan-out doesn't know of that compaction
        // yet and would still send the events, so the watcher is ended here.
        this.cancel(item.watcher);
        return [item, { kind: "compacted", watcher: item.watcher, compactRevision }];
      }
      case "compacted":
        this.#watchers.delete(item.watcher);
        return [item];
    }
  }

  #processEvents(item: Extract<WatchItem, { kind: "events" }>): readonly WatchItem[] {
    const receivingWatchers = item.watchers.filter((number) => {
      const state = this.#watchers.get(number);
      const { next, nextSub = 0 } = item;
      if (state === undefined || next < state.next) return false;
      if (next === state.next && nextSub <= state.nextSub) return false;
      state.next = next;
      state.nextSub = nextSub;
      return true;
    });
    if (receivingWatchers.length === 0) return [];
    this.#observeRevision(item.revision);
    return [
      receivingWatchers.length === item.watchers.length ? item : { ...item, watchers: receivingWatchers },
    ];
  }

  #updatePosition({ revision, behind }: WatchDelivery): void {
    this.#observeRevision(revision);
    if (revision < this.#position.revision) return; // a later delivery arrived first
    this.#position = { revision, behind: new Set(behind) };
  }

  /**
   * Advances the `next` revision of each synced watcher past the revision that the last delivery reported.
   * This is done only when needed, because doing it for every delivery would be slow with many watchers.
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
   * Prepares merged watchers (see `mergeWithNext`) for a new stream. Copies the next revision of each group's
   * first watcher to the others, because a fan-out merges only watchers that start at the same event.
   *
   * A fan-out confirms a whole group in one delivery, with one "created" item. So an unconfirmed watcher that
   * follows a confirmed one in its group was merged.
   */
  #alignMergedWatchers(): void {
    let firstOfMergedGroup: WatcherState | undefined;
    for (const state of this.#watchers.values()) {
      if (state.confirmed) firstOfMergedGroup = state;
      else if (firstOfMergedGroup !== undefined) {
        state.next = firstOfMergedGroup.next;
        state.nextSub = firstOfMergedGroup.nextSub;
      }
      if (state.spec.mergeWithNext !== true) firstOfMergedGroup = undefined;
    }
  }

  #confirmCommands(lastConfirmedCommandNumber: number): void {
    const confirmedCount = lastConfirmedCommandNumber - this.#firstUnconfirmedCommandNumber + 1;
    if (confirmedCount <= 0) return;
    this.#unconfirmedCommands = this.#unconfirmedCommands.slice(confirmedCount);
    this.#firstUnconfirmedCommandNumber = lastConfirmedCommandNumber + 1;
  }

  #toCreateCommand(watcher: WatcherNumber, { spec, next, nextSub, clientSeen }: WatcherState): WatchCommand {
    const seen = Math.max(this.#highestRevision, clientSeen.revision) as Revision;
    return { kind: "create", watcher, spec, next, ...(nextSub > 0 ? { nextSub } : {}), seen };
  }

  #observeRevision(revision: Revision): void {
    if (revision > this.#highestRevision) this.#highestRevision = revision;
  }
}
