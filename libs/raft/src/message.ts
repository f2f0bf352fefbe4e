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
       * Set if the voter has lost entries, and can't vouch for the candidate's log. This and `tail` come only
       * with a refusal, which is all that older versions see. See `last-resort.ts`.
       */
      readonly unsure?: true;
      readonly tail?: AppendMessage;
    }
  | { readonly kind: "vote"; readonly term: Term; readonly last: EntryId; readonly transfer: boolean }
  | { readonly kind: "vote-response"; readonly term: Term; readonly granted: boolean; readonly unsure?: true }
  | AppendMessage
  | AppendResponse
  | InstallSnapshotMessage
  | {
      readonly kind: "heartbeat";
      readonly term: Term;
      readonly round: number;
      /** min(the leader's commit index, the last entry that the receiver is known to hold). */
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
       * `undefined`: the receiver can't answer, because it isn't the leader or lost its leadership meanwhile.
       */
      readonly index: LogIndex | undefined;
    };

/**
 * The last entry that the sender knows to be committed; `undefined` from members of older versions. The
 * receiver may hold this entry without knowing that it is committed, and may not have applied a membership
 * change before it. Such a member would ask the wrong members for votes, and could refuse its own vote to a
 * candidate that asks the right ones.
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
 * Offers a snapshot to a follower that needs entries which the leader has removed. The message carries no
 * data: the receiver fetches them by `transfer`, and then sends an append response with the snapshot's index.
 */
export interface InstallSnapshotMessage {
  readonly kind: "install-snapshot";
  readonly term: Term;
  readonly round: number;
  /** Names this view of the sender's state. Rises until the sender restarts. */
  readonly transfer: number;
  readonly snapshot: SnapshotHead;
}

/** A message and its receiver. */
export interface Envelope {
  readonly to: MemberId;
  readonly message: Message;
}
