import { authVersionOf, INITIAL_AUTH_STATE, encodeAuth, type AuthState } from "@quorate/auth";
import { type ActorRef, binaryStringToBytes, Deque, EMPTY_BYTES } from "@quorate/base";
import type { RevisionTraces } from "@quorate/protocol";
import type { Term } from "@quorate/raft";
import type { AppliedPosition, ApplyResult } from "@quorate/state-machine";
import { decodeHistoryRequest, encodeFeedBatch, type FeedSpan } from "@quorate/wire";
import { reportResponseFailure } from "../responses/response-failure";
import type {
  ResponseFailedReport,
  ApplierMessage,
  FeedMode,
  FeedReport,
} from "../messages/applier-messages";
import {
  encodeHistory,
  FEED_EVENTS_MAX,
  fitsFeed,
  withoutPreviousValues,
  withPreviousValues,
} from "./history";
import type { RetainedHistory } from "./retained-history";
import type { AppliedState } from "../disk/applied-state";

type AppliedEvents = Pick<
  ApplyResult,
  "events" | "supersededRows" | "counts" | "changedPrefixes" | "hasSteps"
>;
type HistoryMessage = Extract<ApplierMessage, { kind: "history" }>;

/**
 * Limit for the events of one feed batch, including previous values. Any single put fits, and encoding takes
 * some milliseconds. Fan-outs read larger batches as history, in parts.
 */
export const FEED_BYTES_MAX = 4 * 1024 * 1024;

/**
 * Runs in the applier thread, and encodes events for the watch fan-outs: one feed batch for each applied
 * batch, and past events on request.
 */
export class FeedSource {
  /**
   * How much detail the fan-outs want: "off" is nothing, "bare" only revisions, "events" the events, and
   * "full" the events with previous values.
   */
  mode: FeedMode = "off";
  readonly #historyRequests = new Deque<HistoryMessage>();
  readonly #encodedUsers = new EncodedUsers();
  /** The version of the users and roles at the time of the last feed batch. */
  #authVersion = authVersionOf(INITIAL_AUTH_STATE);

  constructor(
    private readonly dependencies: {
      readonly state: AppliedState;
      readonly retainedHistory: RetainedHistory;
      readonly reports: ActorRef<FeedReport | ResponseFailedReport>;
    },
  ) {}

  get hasEvents(): boolean {
    return this.mode === "full" || this.mode === "events";
  }

  /**
   * Encodes the events of an applied batch, once for all fan-outs and watchers.
   *
   * @returns The feed report for the events in `applied`, or no report if the feed is off or nothing has
   *   changed.
   */
  encodeBatch(
    positionBeforeBatch: AppliedPosition,
    applied: AppliedEvents,
    term: Term,
    traces?: RevisionTraces,
  ): readonly FeedReport[] {
    if (this.mode === "off") return [];
    const { position, auth } = this.dependencies.state.stateMachine;
    const { revision, compactRevision } = position;
    const authVersion = authVersionOf(auth);
    const areRevisionsUnchanged =
      revision === positionBeforeBatch.revision && compactRevision === positionBeforeBatch.compactRevision;
    if (areRevisionsUnchanged && authVersion === this.#authVersion) return [];
    this.#authVersion = authVersion;
    const span = { prevRevision: positionBeforeBatch.revision, revision, compactRevision, term, authVersion };
    const batchWithEvents = this.hasEvents ? this.#encodeWithEvents(span, applied, traces) : undefined;
    const batch =
      batchWithEvents ??
      (this.hasEvents ? this.#encodeWithoutEvents(positionBeforeBatch, span, applied, traces) : undefined);
    const withoutPrevious = batchWithEvents !== undefined && this.mode === "events";
    return [{ kind: "feed", span, batch, withoutPrevious, traces }];
  }

  /**
   * Encodes the batch with its events. Returns `undefined` if they are too large, so that fan-outs must read
   * them as history.
   */
  #encodeWithEvents(
    span: FeedSpan,
    applied: AppliedEvents,
    traces: RevisionTraces | undefined,
  ): Uint8Array | undefined {
    const { view } = this.dependencies.state.stateMachine.current;
    const { prevRevision, revision, compactRevision, term, authVersion } = span;
    const withoutPrevious = this.mode === "events";
    if (applied.hasSteps || applied.counts.puts + applied.counts.deletes > FEED_EVENTS_MAX) return undefined;
    try {
      const { events } = applied;
      if (!fitsFeed(view, events, withoutPrevious ? undefined : compactRevision, FEED_BYTES_MAX))
        return undefined;
      const feedEvents = withoutPrevious
        ? withoutPreviousValues(events)
        : withPreviousValues(view, events, compactRevision, applied.supersededRows);
      return encodeFeedBatch(
        { prevRevision, revision, compactRevision, term, authVersion, bare: false, withoutPrevious, traces },
        feedEvents,
      );
    } catch (error) {
      reportResponseFailure(this.dependencies.reports, "a feed batch", error);
      return undefined;
    }
  }

  /**
   * Encodes a batch with only the changed key prefixes instead of its events. The affected watchers read the
   * events from history.
   */
  #encodeWithoutEvents(
    positionBeforeBatch: AppliedPosition,
    span: FeedSpan,
    { changedPrefixes }: AppliedEvents,
    traces: RevisionTraces | undefined,
  ): Uint8Array {
    this.dependencies.retainedHistory.retain(positionBeforeBatch);
    return encodeFeedBatch(
      { ...span, bare: true, changedPrefixes: changedPrefixes.map(binaryStringToBytes), traces },
      [],
    );
  }

  enqueueHistoryRequest(message: HistoryMessage): void {
    this.#historyRequests.push(message);
  }

  /**
   * Answers the oldest queued history request.
   *
   * @returns Whether more requests are queued.
   */
  serveNextHistoryRequest(): boolean {
    const message = this.#historyRequests.shift();
    if (message === undefined) return false;
    const { state, reports, retainedHistory } = this.dependencies;
    const { stateMachine } = state;
    try {
      const request = decodeHistoryRequest(message.request);
      const users = request.withUsers ? this.#encodedUsers.encode(stateMachine.auth) : undefined;
      const { position } = stateMachine;
      const compactRevision =
        (request.wasSynced && retainedHistory.read(request.from.main)) ?? position.compactRevision;
      const store = {
        ...stateMachine.current,
        compactRevision,
        repeatedChanges: stateMachine.repeatedChanges,
      };
      const bytes = encodeHistory(store, request, { users, authVersion: authVersionOf(stateMachine.auth) });
      reports.tell({ kind: "history-answer", id: message.id, bytes });
    } catch (error) {
      // The fan-out gets no response, and asks again.
      reportResponseFailure(reports, "a part of history", error);
    }
    return this.#historyRequests.size > 0;
  }
}

/**
 * Encodes the users and roles for the watch fan-outs, without password hashes, because fan-outs check only
 * tokens. The result is cached until the auth state changes, because fan-outs request it every second.
 */
export class EncodedUsers {
  #cachedAuthState: AuthState | undefined;
  #cachedBytes: Uint8Array = EMPTY_BYTES;

  encode(state: AuthState): Uint8Array {
    if (state === this.#cachedAuthState) return this.#cachedBytes;
    const users = [...state.users].map(([name, user]) => [name, { ...user, passwordHash: "" }] as const);
    this.#cachedBytes = encodeAuth({ ...state, users: new Map(users) });
    this.#cachedAuthState = state;
    return this.#cachedBytes;
  }
}
