import type { Entry, EntryId, LogIndex, MemberId, SnapshotHead, Term } from "./types";

/**
 * Messages between members. Each kind has only its own fields. `term` is the sender's term. In a pre-vote it
 * is the term that the sender would campaign in, and a granted response repeats that term.
 *
 * `round` numbers are assigned by the leader, rise within its term, and are repeated in responses. They tell
 * *when the request was sent*. Check-quorum and ReadIndex count that time, never the time at which a response
 * arrived.
 */
export type Message =
  | {
      readonly kind: "pre-vote";
      readonly term: Term;
      readonly last: EntryId;
      readonly committed: CommittedHint;
    }
  | {
      readonly kind: "pre-vote-response";
      readonly term: Term;
      readonly granted: boolean;
      readonly committed: CommittedHint;
      /**
       * Set if the voter has lost log entries, and so can't confirm that the candidate's log is complete.
       * `unsure` and `tail` are sent only with `granted: false`, so older versions see a plain refusal. See
       * `last-resort.ts`.
       */
      readonly unsure?: true;
      /** The end of the voter's log, offered to a candidate that lacks those entries. */
      readonly tail?: AppendMessage;
    }
  /** `transfer` is true if the old leader asked for this election, to transfer its leadership. */
  | { readonly kind: "vote"; readonly term: Term; readonly last: EntryId; readonly transfer: boolean }
  | { readonly kind: "vote-response"; readonly term: Term; readonly granted: boolean; readonly unsure?: true }
  | AppendMessage
  | AppendResponse
  | InstallSnapshotMessage
  | {
      readonly kind: "heartbeat";
      readonly term: Term;
      readonly round: number;
      /** The smaller of the leader's commit index and the receiver's match index. */
      readonly commit: LogIndex;
    }
  | {
      readonly kind: "heartbeat-response";
      readonly term: Term;
      readonly round: number;
      /** The sender's state is corrupt. It needs a snapshot, even if its log is complete. */
      readonly needsSnapshot: boolean;
    }
  /** The leader transfers its leadership: the receiver must campaign at once (thesis §3.10). */
  | { readonly kind: "timeout-now"; readonly term: Term }
  | { readonly kind: "read-index"; readonly term: Term; readonly id: number }
  | {
      readonly kind: "read-index-response";
      readonly term: Term;
      readonly id: number;
      /**
       * The read index. `undefined` if the member that was asked isn't the leader, or has lost its leadership
       * meanwhile.
       */
      readonly index: LogIndex | undefined;
    };

/**
 * The last entry that the sender knows to be committed. Pre-votes and their responses carry it, so that
 * members learn of commits even without a leader. Members of older versions send `undefined`.
 *
 * Without this hint, an election could get stuck. A member may have a membership change in its log without
 * knowing that it is committed, and so still use the old set of voters. It would then ask the wrong members
 * for votes, or refuse its vote to a candidate that uses the new set.
 */
export type CommittedHint = EntryId | undefined;

export interface AppendMessage {
  readonly kind: "append";
  readonly term: Term;
  readonly round: number;
  /** The entry before the first of `entries`, with its chain hash. */
  readonly previous: EntryId;
  readonly previousChain: number;
  readonly entries: readonly Entry[];
  readonly commit: LogIndex;
}

export interface AppendResponse {
  readonly kind: "append-response";
  readonly term: Term;
  readonly round: number;
  readonly outcome:
    | { readonly kind: "accepted"; readonly match: LogIndex }
    /**
     * The receiver has no entry equal to `previous`. `hint` is the receiver's last entry that could match.
     * The leader continues there (see the rejection hint in etcd-io/raft).
     */
    | { readonly kind: "rejected"; readonly previous: LogIndex; readonly hint: EntryId };
}

/**
 * Offers a snapshot to a follower that needs entries which the leader has compacted. The message carries no
 * data. The follower downloads the snapshot by its `transfer` id, and then sends an append response with the
 * snapshot's index.
 */
export interface InstallSnapshotMessage {
  readonly kind: "install-snapshot";
  readonly term: Term;
  readonly round: number;
  /** The id of this snapshot transfer. The ids increase until the sender restarts. */
  readonly transfer: number;
  readonly snapshot: SnapshotHead;
}

/** A message and its receiver. */
export interface Envelope {
  readonly to: MemberId;
  readonly message: Message;
}
