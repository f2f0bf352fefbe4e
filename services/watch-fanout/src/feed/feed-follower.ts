import {
  ByteArena,
  type ActorRef,
  type Clock,
  hexId,
  type Timer,
  setAlignedTimer,
  invariant,
} from "@quorate/base";
import { tryDecode } from "@quorate/protocol";
import { traceContextOf, type Logger, type TraceContext } from "@quorate/telemetry";
import {
  retainPayload,
  type InboundMessage,
  type Inbox,
  type RequestResult,
  type Subscription,
  type Transport,
} from "@quorate/transport";
import {
  decodeFeedBatch,
  decodeFeedPosition,
  encodeFeedRequest,
  type FeedRequest,
  type FeedBatchMessage,
  type FeedPosition,
  type Subjects,
} from "@quorate/wire";
import { NodeDirectory, type MemberId } from "./node-directory";

/** How often the feed subscription is renewed, which also returns the node's position. */
const RENEW_MS = 1000;
/** The timeout of a renewal. After two missing responses in a row another node is followed. */
const RENEW_TIMEOUT_MS = 1000;
/** How often to look for nodes while none is followed. */
const SEARCH_MS = 200;
/** How long a failed node is avoided while there are others. */
const AVOID_MS = 3000;
/** After this long without any feed, "feed-lost" is reported. */
const LOST_AFTER_MS = 5000;
/**
 * The minimum time without a leader after which the fan-out counts as cut off. The node reports that time,
 * but is polled only once a second.
 */
const CUT_OFF_MS_MIN = 3000;
/**
 * A node must name a leader for this long before its leaderless time is reset. One that flaps names a leader
 * now and then.
 */
const STABLE_LEADER_MS = 3000;
/**
 * The local member counts as stuck if it applies nothing while the leader is ahead in this many responses.
 */
const STUCK_RESPONSES = 5;

export type FeedMessage =
  | { readonly kind: "feed"; readonly batch: FeedBatchMessage; readonly trace?: TraceContext | undefined }
  /**
   * `isCutOff`: the followed nodes have known no leader for some seconds, so the cluster may have newer
   * events.
   */
  | { readonly kind: "position"; readonly position: FeedPosition; readonly isCutOff?: boolean }
  /** No node has responded for long, so events may be missing. */
  | { readonly kind: "feed-lost" };

export interface FeedFollowerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly fanout: ActorRef<FeedMessage>;
  readonly statusReport?: () => FeedRequest["note"];
  /**
   * Returns the member of this process while the leader is at another site. It is preferred then, because
   * from the leader each event would cross the link between the sites a second time.
   */
  readonly preferredLocalMember?: (() => MemberId | undefined) | undefined;
  /** The member of this process. It answers even while the brokers reconnect to each other. */
  readonly homeMember?: MemberId | undefined;
}

/**
 * Follows the feed of one node at a time. It prefers the leader, which applies entries first. It leaves a
 * node that is gone, does not answer, or knows no leader while another one does. It returns to the leader
 * once that answers again.
 *
 * Positions and batches of one node arrive on one connection, in the order in which they were sent. So a
 * position after the last batch means that batches were lost.
 */
export class FeedFollower {
  /**
   * The arena for feed batches. Nothing else is allocated here, so that the events in the window keep no
   * other data in memory.
   */
  readonly #eventMemory = new ByteArena();
  readonly #directory: NodeDirectory;
  readonly #status: Subscription;
  #followed: MemberId | undefined;
  /** Where the followed node sends its feed. */
  #inbox: Inbox | undefined;
  /** The feed for all fan-outs, if the node sends none to {@link #inbox}. */
  #sharedFeed: Subscription | undefined;
  #timer: Timer | undefined;
  readonly #failedAt = new Map<MemberId, number>();
  #missedResponses = 0;
  #roundRobin = 0;
  /** The number of the last request. It distinguishes a late response from a current one. */
  #lastRequestNumber = 0;
  /** How many responses of the followed node have named no leader, since it last had a stable one. */
  #leaderlessResponses = 0;
  /**
   * The time without a leader since the last stable one. It accumulates across nodes, because the next one
   * may be no better.
   */
  #leaderlessMs = 0;
  /** Since when all positions have named a leader. `undefined`: the last one named none. */
  #hasLeaderSince: number | undefined;
  #wantsEvents = false;
  #wantsPrevious = false;
  #lastSeenAt: number;
  /** The time of the last response with a position. */
  #positionAt: number | undefined;
  /** The revision of the local member, and how often the leader has reported a later one since. */
  #localProgress = { revision: 0, timesBehind: 0 };
  #closed = false;

  constructor(private readonly dependencies: FeedFollowerDependencies) {
    const { transport, subjects, clock } = dependencies;
    this.#lastSeenAt = clock.now();
    this.#directory = new NodeDirectory(transport, subjects, () => this.#leaderChanged());
    this.#status = transport.onStatus((status) => {
      if (status === "connected") this.#renew();
    });
    this.#renew();
  }

  /** The node to ask for history. `undefined` while none is followed. */
  get followed(): MemberId | undefined {
    return this.#followed;
  }

  /** Whether a node is followed and has responded recently. */
  get isReceivingFeed(): boolean {
    const { clock } = this.dependencies;
    return (
      this.#followed !== undefined &&
      this.#positionAt !== undefined &&
      clock.now() - this.#positionAt < LOST_AFTER_MS
    );
  }

  /** The current leader, as far as is known. */
  get leader(): MemberId | undefined {
    return this.#directory.leader;
  }

  /** Called when the known leader does not seem to lead any more. */
  findLeader(): void {
    this.#directory.requestNotices();
  }

  /**
   * Sets whether there are watchers, and whether one needs previous key-values. The node leaves out what
   * nobody wants.
   */
  setDemand(events: boolean, previous: boolean): void {
    const needsMore = (events && !this.#wantsEvents) || (previous && !this.#wantsPrevious);
    this.#wantsEvents = events;
    this.#wantsPrevious = previous;
    if (needsMore && this.#followed !== undefined) this.#renew();
  }

  /** Called when `member` has not answered a request for history. Checks at once whether it still runs. */
  checkNode(member: MemberId): void {
    if (member === this.#followed && this.#missedResponses === 0) this.#renew();
  }

  close(): void {
    this.#closed = true;
    this.#timer?.cancel();
    this.#unfollow();
    this.#status.unsubscribe();
    this.#directory.close();
  }

  /**
   * Follows the new leader, unless it has failed recently. The feed of any other node is late by at least one
   * message, because followers learn from the leader what is committed.
   */
  #leaderChanged(): void {
    const preferred = this.#preferred;
    if (this.#closed || preferred === undefined || preferred === this.#followed) return;
    if (this.#followed === undefined || this.#hasNotFailed(preferred)) this.#follow();
  }

  get #preferred(): MemberId | undefined {
    return this.dependencies.preferredLocalMember?.() ?? this.#directory.leader;
  }

  /** Stops following the current node, and follows another one if there is one. */
  #follow(): void {
    const { transport, logger } = this.dependencies;
    this.#unfollow();
    const chosen = this.#choose();
    this.#missedResponses = 0;
    this.#leaderlessResponses = 0;
    if (chosen === undefined) return this.#search();
    this.#followed = chosen;
    logger.info("following the feed of a node", { member: hexId(chosen) });
    this.#inbox = transport.openInbox(this.#onFeedBatch);
    this.#renew();
  }

  /**
   * Chooses the local member, the leader, the home member, or the next node round robin. Nodes that failed
   * recently are used only if all have.
   */
  #choose(): MemberId | undefined {
    const { members, leader } = this.#directory;
    // The leader's own notice may come after that of a follower which names it.
    const best = [this.#preferred, leader, this.dependencies.homeMember].find(
      (member) => member !== undefined && this.#hasNotFailed(member),
    );
    if (best !== undefined) return best;
    const healthy = members.filter((member) => this.#hasNotFailed(member));
    const candidates = healthy.length > 0 ? healthy : members;
    this.#roundRobin += 1;
    return candidates[this.#roundRobin % Math.max(1, candidates.length)];
  }

  #hasNotFailed(member: MemberId): boolean {
    const failedAt = this.#failedAt.get(member);
    return failedAt === undefined || this.dependencies.clock.now() - failedAt >= AVOID_MS;
  }

  #unfollow(): void {
    this.#inbox?.unsubscribe();
    this.#inbox = undefined;
    this.#unsubscribeFromSharedFeed();
    this.#followed = undefined;
  }

  #search(): void {
    this.#checkLost();
    this.#directory.requestNotices();
    this.#scheduleRenewal(SEARCH_MS);
  }

  /**
   * Schedules the next renewal.
   *
   * @param ms Default: the regular interval.
   */
  #scheduleRenewal(ms?: number): void {
    this.#timer?.cancel();
    if (this.#closed) return;
    const { clock } = this.dependencies;
    const renew = (): void => this.#renew();
    this.#timer = ms === undefined ? setAlignedTimer(clock, RENEW_MS, renew) : clock.setTimer(ms, renew);
  }

  #renew(): void {
    if (this.#closed) return;
    const followed = this.#followed;
    if (followed === undefined) {
      if (this.#directory.members.length > 0) return this.#follow();
      return this.#search();
    }
    const { transport, subjects } = this.dependencies;

    this.#scheduleRenewal();
    this.#lastRequestNumber += 1;
    const requestNumber = this.#lastRequestNumber;
    const statusReport = this.dependencies.statusReport?.();
    const request = encodeFeedRequest({
      events: this.#wantsEvents,
      withoutPrev: !this.#wantsPrevious,
      ownSubject: this.#inbox?.subject ?? "",
      note: statusReport,
    });
    transport.request(subjects.node(followed, "feed"), request, { timeoutMs: RENEW_TIMEOUT_MS }, (result) => {
      if (!this.#closed && followed === this.#followed)
        this.#onRenewalResult(followed, result, requestNumber);
    });
    if (this.#wantsEvents && followed === this.dependencies.preferredLocalMember?.())
      this.#compareWithLeader(followed, statusReport);
  }

  /**
   * Leaves the local member if it makes no progress while the leader does, as while it fetches a snapshot.
   * The request also takes the status report to the leader, where the metrics read it.
   */
  #compareWithLeader(localMember: MemberId, statusReport: FeedRequest["note"]): void {
    const { transport, subjects } = this.dependencies;
    const { leader } = this.#directory;
    if (leader === undefined) return;
    const request = encodeFeedRequest({ events: false, ownSubject: "", note: statusReport });
    transport.request(subjects.node(leader, "feed"), request, { timeoutMs: RENEW_TIMEOUT_MS }, (result) => {
      if (
        this.#closed ||
        localMember !== this.#followed ||
        (decodePosition(result)?.revision ?? 0) <= this.#localProgress.revision
      )
        return;
      this.#localProgress.timesBehind += 1;
      if (this.#localProgress.timesBehind >= STUCK_RESPONSES) this.#changeNode(localMember);
    });
  }

  #recordProgress({ memberId, revision }: FeedPosition): void {
    if (memberId === this.dependencies.preferredLocalMember?.() && revision !== this.#localProgress.revision)
      this.#localProgress = { revision, timesBehind: 0 };
  }

  #onRenewalResult(followed: MemberId, result: RequestResult, requestNumber: number): void {
    const position = decodePosition(result);
    if (position === undefined) {
      this.#checkLost();
      if (result.kind === "not-sent") return; // the connection is down, which is not the node's fault
      this.#missedResponses += 1;
      if (result.kind === "no-responders" || this.#missedResponses >= 2) {
        this.#directory.markUnresponsive(followed);
        this.#changeNode(followed);
      } else if (requestNumber === this.#lastRequestNumber) this.#renew();
      return;
    }
    this.#missedResponses = 0;
    this.#failedAt.delete(followed);
    this.#recordLeader(position);
    this.#recordProgress(position);
    this.#positionAt = this.dependencies.clock.now();
    this.#lastSeenAt = this.#positionAt;
    if (position.atOwnSubject) this.#unsubscribeFromSharedFeed();
    else if (this.#sharedFeed === undefined) return this.#subscribeToSharedFeed(followed);
    const isCutOff = this.#leaderlessMs >= Math.max(CUT_OFF_MS_MIN, position.leaderLostAfterMs);
    this.dependencies.fanout.tell({ kind: "position", position, isCutOff });
    if (position.leader === undefined) this.#leaderlessResponses += 1;
    const { leader } = this.#directory;
    // The node may be cut off from the others. Then the leader has newer events.
    if (position.leader !== undefined || this.#leaderlessResponses < 2) return this.#tryPreferred();
    this.#directory.requestNotices();
    if (leader !== undefined && leader !== followed) this.#changeNode(followed);
  }

  #recordLeader({ leader, memberId }: FeedPosition): void {
    const now = this.dependencies.clock.now();
    if (this.#hasLeaderSince === undefined) this.#leaderlessMs += now - (this.#positionAt ?? now);
    this.#hasLeaderSince = leader === undefined ? undefined : (this.#hasLeaderSince ?? now);
    // A node that leads has a quorum, so there is no need to wait.
    if (leader === memberId || now - (this.#hasLeaderSince ?? now) >= STABLE_LEADER_MS) {
      this.#leaderlessResponses = 0;
      this.#leaderlessMs = 0;
    }
  }

  /**
   * Switches to the local member, or back to a leader that has failed earlier. That node must respond first,
   * or one that can't be reached would interrupt the feed again and again.
   */
  #tryPreferred(): void {
    const { transport, subjects, clock } = this.dependencies;
    const preferred = this.#preferred;
    if (preferred === undefined || preferred === this.#followed || !this.#hasNotFailed(preferred)) return;
    this.#failedAt.set(preferred, clock.now()); // until it answers
    const request = encodeFeedRequest({ events: false, ownSubject: "" });
    transport.request(
      subjects.node(preferred, "feed"),
      request,
      { timeoutMs: RENEW_TIMEOUT_MS },
      (result) => {
        const position = decodePosition(result);
        if (position?.leader === undefined || position.leader !== this.#directory.leader) return;
        this.#recordProgress(position);
        if (position.leader !== preferred && this.#localProgress.timesBehind >= STUCK_RESPONSES) return;
        this.#failedAt.delete(preferred);
        this.#leaderChanged();
      },
    );
  }

  /**
   * Subscribes to the node's shared feed. The node offers no inbox feed, because it serves many fan-outs
   * already.
   */
  #subscribeToSharedFeed(followed: MemberId): void {
    const { transport, subjects } = this.dependencies;
    invariant(followed === this.#followed, "a fan-out hears the feed of one node at a time");
    this.#sharedFeed = transport.subscribe(subjects.feed(followed), this.#onFeedBatch);
    this.#renew(); // only a position from after the subscription is valid
  }

  #unsubscribeFromSharedFeed(): void {
    this.#sharedFeed?.unsubscribe();
    this.#sharedFeed = undefined;
  }

  #changeNode(failed: MemberId): void {
    this.#failedAt.set(failed, this.dependencies.clock.now());
    this.#directory.requestNotices();
    this.#unfollow();
    // The pause avoids a loop of requests when all nodes are gone.
    this.#missedResponses = 0;
    this.#scheduleRenewal(
      this.#directory.members.some((member) => !this.#failedAt.has(member)) ? 0 : SEARCH_MS,
    );
  }

  readonly #onFeedBatch = (message: InboundMessage): void => {
    const batch = tryDecode(decodeFeedBatch, retainPayload(message, this.#eventMemory));
    if (batch === undefined) return this.dependencies.logger.warn("ignored a malformed feed batch", {});
    this.dependencies.fanout.tell({ kind: "feed", batch, trace: traceContextOf(message.headers) });
  };

  #checkLost(): void {
    const { clock, fanout } = this.dependencies;
    if (clock.now() - this.#lastSeenAt < LOST_AFTER_MS) return;
    this.#lastSeenAt = clock.now();
    fanout.tell({ kind: "feed-lost" });
  }
}

function decodePosition(result: RequestResult): FeedPosition | undefined {
  return result.kind === "answer" ? tryDecode(decodeFeedPosition, result.payload) : undefined;
}
