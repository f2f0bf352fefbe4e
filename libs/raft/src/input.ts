import type { Message } from "./message";
import type {
  Configuration,
  Entry,
  EntryId,
  LogIndex,
  MemberId,
  WitnessObjectState,
  StateView,
  Term,
} from "./types";

/** An event that the Raft core handles. Each input is handled completely before the next. */
export type RaftInput =
  /** One unit of logical time has passed, normally a tenth of the minimum election timeout. */
  | { readonly kind: "tick" }
  /**
   * A message arrived. `incarnation` counts the sender's restarts. If it is higher than before, the sender
   * may have lost unsynced entries, so the core forgets what it knew about the sender. Messages from a lower
   * incarnation are ignored.
   */
  | {
      readonly kind: "receive";
      readonly from: MemberId;
      readonly incarnation: number;
      readonly message: Message;
    }
  /**
   * A command for the log. Only the leader of `expectedTerm` accepts it. Answered at once by `proposed` or
   * `proposal-refused` with the same `id`; an accepted command comes back in an `apply` effect if it is
   * committed.
   */
  | { readonly kind: "propose"; readonly id: number; readonly expectedTerm: Term; readonly data: Uint8Array }
  /**
   * Like `propose`, for an entry that changes the membership. The core does not read `data`, but `data` must
   * not be empty: an empty configuration entry ends a joint configuration, and only the leader itself appends
   * such an entry.
   */
  | {
      readonly kind: "propose-configuration";
      readonly id: number;
      readonly expectedTerm: Term;
      readonly data: Uint8Array;
    }
  /** Transfers the leadership to another voter. Answered by `transfer-ended` with the same `id`. */
  | { readonly kind: "transfer-leadership"; readonly id: number; readonly to: MemberId }
  /**
   * Asks for an index at which a read is linearizable. Answered by `read-ready` or `read-failed` with the
   * same `id`.
   */
  | { readonly kind: "read-index"; readonly id: number }
  /** The `persist` effect with this `id` and all before it are durable. */
  | { readonly kind: "persisted"; readonly id: number }
  /**
   * The shell has applied everything up to `index`. `configuration` is the membership at `index`. It is
   * required if a configuration entry was applied, even one that changed nothing.
   */
  | { readonly kind: "applied"; readonly index: LogIndex; readonly configuration?: Configuration }
  /**
   * The state machine can't apply the entry after the applied index. The core still dispatches later entries,
   * which the shell (the I/O layer) reads but doesn't apply. The shell repeats this input whenever it has
   * read further. After `apply-resumed` the core dispatches those entries again. `changes` is the number of
   * voter changes between the applied index and `readUpTo`.
   */
  | { readonly kind: "apply-paused"; readonly readUpTo: LogIndex; readonly changes: number }
  | { readonly kind: "apply-resumed" }
  /**
   * This member can't apply further entries to its own state, but the leader can. So the member asks the
   * leader for a snapshot, even if its log is complete. Valid only while applying is paused: `apply-resumed`
   * withdraws the request.
   */
  | { readonly kind: "snapshot-wanted" }
  /** The state up to `index` survives a power loss, so a restart doesn't need the log before it. */
  | {
      readonly kind: "applied-durably";
      readonly index: LogIndex;
      /** The size of the state in bytes, which is also the size of a snapshot. Default: 0. */
      readonly stateBytes?: number;
    }
  /**
   * The log store has removed everything up to `at`, as a `compact` effect asked. One `compact` may be
   * reported in several steps.
   */
  | { readonly kind: "compacted"; readonly at: EntryId; readonly chain: number }
  /**
   * The response to `open-snapshot`. The snapshot contains the state after the entry `at`, with the
   * configuration at that point.
   */
  | {
      readonly kind: "snapshot-opened";
      readonly to: MemberId;
      readonly transfer: number;
      readonly at: StateView;
    }
  /**
   * An outgoing snapshot was closed, because it was idle for too long or because too many snapshots are open.
   * This is also the response when `open-snapshot` fails.
   */
  | { readonly kind: "snapshot-closed"; readonly to: MemberId; readonly transfer: number }
  /**
   * The response to `fetch-snapshot`: the whole snapshot is here, verified and durable, but not in use yet.
   */
  | { readonly kind: "snapshot-staged"; readonly transfer: number }
  /**
   * The response when `fetch-snapshot` fails: the snapshot is not available, or differs from the leader's
   * offer. The leader's next offer starts a new download.
   */
  | { readonly kind: "snapshot-failed"; readonly transfer: number }
  /** The response to `install-snapshot`: the snapshot has replaced the state, durably. */
  | { readonly kind: "snapshot-installed"; readonly index: LogIndex }
  /** The response to `fetch`: consecutive entries starting at `from`, or none if they can't be read. */
  | { readonly kind: "fetched"; readonly from: LogIndex; readonly entries: readonly Entry[] }
  /**
   * The response to `ask-witness`. Responses may be late, repeated or out of order. A claim is reported only
   * once it is durable.
   */
  | {
      readonly kind: "witness-answered";
      readonly object: string;
      readonly state: WitnessObjectState;
      /**
       * How many ticks a leader needs to claim the witness, estimated from the witness store's latency. Other
       * members wait that long before they try to claim. If this field is missing, the previous value stays.
       */
      readonly headStartTicks?: number;
    }
  /**
   * A voter is about to stop. If only half of the voters would be left, the leader claims the witness for
   * that half now, so that no write has to wait. The stopping member itself does not claim the witness.
   */
  | { readonly kind: "member-stops"; readonly member: MemberId }
  /** The transport lost the connection to a member and dropped messages to it. */
  | { readonly kind: "unreachable"; readonly member: MemberId }
  /**
   * The shell (the I/O layer) knows that the leader of this term is gone. The member stays in the term, but
   * stops following that leader, and is free to vote for another. The input is ignored unless the member
   * follows exactly this leader. If the shell is wrong, the leader's next message makes the member follow
   * again. An election still needs a majority of members that have given up the leader.
   */
  | { readonly kind: "leader-lost"; readonly leader: MemberId; readonly term: Term }
  /**
   * Start a pre-vote now (or repeat it) instead of waiting for the election timeout. Ignored if the term has
   * changed or has a leader.
   */
  | { readonly kind: "campaign"; readonly term: Term };
