import type { Brand } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";

/** Identifies a stream of deliveries to one subscriber. 64 random bits, never used twice. */
export type StreamId = Brand<bigint, "StreamId">;

/** The fair-queue flow of a stream: its client, and the connection within that client. */
export type StreamFlow = readonly [client: string, connection: string];

/** Identifies the fan-out process that serves a stream. 64 random bits, new at each start. */
export type SourceId = Brand<bigint, "SourceId">;

/** Identifies a watcher within its stream. The subscriber counts from 1 and uses no number twice. */
export type WatcherNumber = Brand<number, "WatcherNumber">;

/**
 * A position between two events: after all revisions before `main` and after the first `sub` events of
 * `main`.
 */
export interface EventPosition {
  readonly main: Revision;
  readonly sub: number;
}

/** An event on its way to watchers. It stays encoded; the core reads only the fields that it matches by. */
export interface WatchEvent {
  readonly kind: "put" | "delete";
  readonly main: Revision;
  /** A binary string, with one character for each byte. */
  readonly key: string;
  /** The encoded event. */
  readonly bytes: Uint8Array;
  /** The length of the event without its previous key-value, which comes last in `bytes`. */
  readonly headBytes: number;
}

/** The events that a watcher gets, and their fields. */
export interface WatcherSpec {
  readonly range: KeyRange;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /**
   * Asks to serve this watcher and the next one as one, so that the events of both ranges come in order. Both
   * must be created in the same message. Merged watchers go by the number of the first: only it gets items,
   * and all end with it.
   */
  readonly mergeWithNext?: boolean;
}

/** A subscriber's command to its stream. Commands are numbered from 1 and carried out in order, each once. */
export type WatchCommand =
  | {
      readonly kind: "create";
      readonly watcher: WatcherNumber;
      readonly spec: WatcherSpec;
      /** The first revision to send. 0 means only new events. */
      readonly next: Revision;
      /** The subscriber has got the events of `next` before this sub revision. Default: 0. */
      readonly nextSub?: number;
      /** The newest revision that the subscriber has seen. A watcher of new events starts after it. */
      readonly seen: Revision;
    }
  | { readonly kind: "cancel"; readonly watcher: WatcherNumber }
  /**
   * Requests a progress item. It only comes if the watchers have been sent everything. An empty list means
   * all watchers.
   */
  | { readonly kind: "progress"; readonly watchers: readonly WatcherNumber[] };

/** An item of a delivery. */
export type WatchItem =
  | {
      readonly kind: "created";
      readonly watcher: WatcherNumber;
      /** The first revision that will be sent. */
      readonly next: Revision;
      /** Same as in the command. */
      readonly nextSub?: number;
      /** The store's revision when the watcher was created. */
      readonly revision: Revision;
    }
  | {
      readonly kind: "events";
      /** At least one. Each of them gets all the events. */
      readonly watchers: readonly WatcherNumber[];
      /**
       * The revision for the response header. The watchers have all events up to it, because etcd's clients
       * resume after it. So in a catch-up, only the last item has the store's newest revision.
       */
      readonly revision: Revision;
      /** The watchers have been sent everything before this revision. */
      readonly next: Revision;
      /**
       * Set if the events are a part of the revision `next`, which is too large for one item. More events
       * follow from this sub revision on. The last part doesn't have the field and may be empty.
       */
      readonly nextSub?: number;
      /** Encoded events, in order. Whole revisions, except for parts. */
      readonly events: readonly Uint8Array[];
    }
  /** The watcher ended because its next revision was compacted. */
  | { readonly kind: "compacted"; readonly watcher: WatcherNumber; readonly compactRevision: Revision }
  | {
      readonly kind: "progress";
      readonly revision: Revision;
      readonly watchers: readonly WatcherNumber[];
    };

/** A message from a source to a subscriber. */
export interface WatchDelivery {
  readonly stream: StreamId;
  /** The number of the last delivery with items: this one, if it has any. */
  readonly sequence: number;
  /** The number of the last command carried out. */
  readonly commands: number;
  readonly items: readonly WatchItem[];
  /** Every watcher that is not in `behind` has been sent everything up to this revision. */
  readonly revision: Revision;
  readonly behind: readonly WatcherNumber[];
}
