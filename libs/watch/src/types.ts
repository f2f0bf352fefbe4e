import type { Brand } from "@quorate/base";
import type { KeyRange, Revision } from "@quorate/mvcc";

/**
 * Identifies a watch stream, which carries the deliveries to one subscriber. The id is 64 random bits, and is
 * never reused.
 */
export type StreamId = Brand<bigint, "StreamId">;

/**
 * The identity under which a watch stream is scheduled in a fair queue: its client, and the connection within
 * that client.
 */
export type StreamFlow = readonly [client: string, connection: string];

/**
 * Identifies the fan-out process that serves a watch stream. The id is 64 random bits, chosen at each process
 * start.
 */
export type SourceId = Brand<bigint, "SourceId">;

/** Identifies a watcher within its stream. The subscriber counts from 1 and uses no number twice. */
export type WatcherNumber = Brand<number, "WatcherNumber">;

/**
 * A position between two events: after all revisions before `main` and after the first `sub` events of
 * `main`.
 */
export interface EventPosition {
  readonly main: Revision;
  /** The number of events of the revision `main` that come before this position. */
  readonly sub: number;
}

/**
 * An event on its way to watchers. The event stays encoded in `bytes`; only the fields needed to match it
 * with watchers are decoded.
 */
export interface WatchEvent {
  readonly kind: "put" | "delete";
  /** The revision of the event (etcd's "main" revision). */
  readonly main: Revision;
  /** The key as a binary string, with one character for each byte. */
  readonly key: string;
  /** The encoded event. */
  readonly bytes: Uint8Array;
  /** The length of the event without its previous key-value, which comes last in `bytes`. */
  readonly headBytes: number;
}

/** Specifies which events a watcher gets, and whether they include the previous key-value. */
export interface WatcherSpec {
  readonly range: KeyRange;
  readonly prevKv: boolean;
  readonly noPut: boolean;
  readonly noDelete: boolean;
  /**
   * Asks the server to merge this watcher with the next watcher, so that the events of both ranges arrive in
   * revision order. Both watchers must be created in the same message. The merged watcher has the first
   * watcher's number. All items carry that number, and canceling it ends the watch on all ranges.
   */
  readonly mergeWithNext?: boolean;
}

/**
 * A command from a subscriber to the server of its watch stream. Commands are numbered from 1, and are
 * executed in order, exactly once.
 */
export type WatchCommand =
  | {
      readonly kind: "create";
      readonly watcher: WatcherNumber;
      readonly spec: WatcherSpec;
      /** The first revision to send. 0 means only new events. */
      readonly next: Revision;
      /**
       * The sub revision at which to resume within the revision `next`. The subscriber already has the
       * earlier events of that revision. Default: 0.
       */
      readonly nextSub?: number;
      /**
       * The newest revision that the subscriber has seen. A watcher that wants only new events starts after
       * this revision.
       */
      readonly seen: Revision;
    }
  | { readonly kind: "cancel"; readonly watcher: WatcherNumber }
  /**
   * Requests a progress notification. The notification is sent only if the listed watchers are synced. An
   * empty list means all watchers.
   */
  | { readonly kind: "progress"; readonly watchers: readonly WatcherNumber[] };

/** One item in a delivery to a watch subscriber: a batch of events, or a notification about watchers. */
export type WatchItem =
  | {
      readonly kind: "created";
      readonly watcher: WatcherNumber;
      /** The first revision that will be sent. */
      readonly next: Revision;
      /** The `nextSub` of the create command: the sub revision at which the watcher resumes. */
      readonly nextSub?: number;
      /** The store's revision when the watcher was created. */
      readonly revision: Revision;
    }
  | {
      readonly kind: "events";
      /** The watchers that this item is for: at least one. Each watcher gets all the events. */
      readonly watchers: readonly WatcherNumber[];
      /**
       * The revision for the watch response's header. etcd's clients resume after this revision, so the
       * watchers must have been sent all events up to it. While watchers catch up, it is therefore lower than
       * the store's newest revision, until the last item.
       */
      readonly revision: Revision;
      /** The watchers have been sent everything before this revision. */
      readonly next: Revision;
      /**
       * Set if the revision `next` is too large for one item, and this item carries only a part of it. The
       * remaining events start at this sub revision. The last part lacks this field, and may be empty.
       */
      readonly nextSub?: number;
      /**
       * The encoded events, in order. They form complete revisions, unless a large revision is split into
       * parts (see `nextSub`).
       */
      readonly events: readonly Uint8Array[];
    }
  /** The watcher ended because its next revision was compacted. */
  | { readonly kind: "compacted"; readonly watcher: WatcherNumber; readonly compactRevision: Revision }
  | {
      readonly kind: "progress";
      readonly revision: Revision;
      readonly watchers: readonly WatcherNumber[];
    };

/** A message from the process that serves a watch stream to the stream's subscriber. */
export interface WatchDelivery {
  readonly stream: StreamId;
  /**
   * The sequence number of this delivery. A delivery without items repeats the number of the last delivery
   * that had items.
   */
  readonly sequence: number;
  /** The sequence number of the subscriber's last command that has been executed. */
  readonly commands: number;
  readonly items: readonly WatchItem[];
  /** Every watcher that is not in `behind` has been sent everything up to this revision. */
  readonly revision: Revision;
  /** The watchers that have not yet been sent all events up to `revision`. */
  readonly behind: readonly WatcherNumber[];
}
