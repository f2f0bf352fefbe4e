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

/**
 * How often the fan-out renews its subscription to a node's feed of applied events. The response to a renewal
 * also contains the node's current revision.
 */
const RENEW_INTERVAL_MS = 1000;
/**
 * The timeout for renewing the feed subscription. After two timeouts in a row, the fan-out switches to
 * another node.
 */
const RENEW_TIMEOUT_MS = 1000;
/** How often the fan-out searches for a raft-node while it isn't subscribed to any. */
const NODE_SEARCH_INTERVAL_MS = 200;
/** How long a node that has failed is avoided, if other nodes are available. */
const AVOID_FAILED_NODE_MS = 3000;
/** If no node has responded for this long, the fan-out's actor gets a "feed-lost" message. */
const FEED_LOST_AFTER_MS = 5000;
/**
 * The minimum time without a leader after which the fan-out counts as cut off from the cluster. The node
 * reports its own threshold, but the fan-out polls the node only once a second, so a shorter threshold is
 * raised to this value.
 */
const CUT_OFF_AFTER_MS_MIN = 3000;
/**
 * A node must report a leader for this long before the time without a leader is reset. Otherwise a flapping
 * node, which reports a leader now and then, would never count as cut off.
 */
const STABLE_LEADER_MS = 3000;
/**
 * The member in this process counts as stuck if the leader reports a later revision this many times, and the
 * member applies nothing meanwhile.
 */
const RESPONSES_UNTIL_STUCK = 5;

export type FeedMessage =
  | { readonly kind: "feed"; readonly batch: FeedBatchMessage; readonly trace?: TraceContext | undefined }
  /**
   * The current revision of the node that sends the feed. `isCutOff` is true if the nodes have known no
   * leader for some seconds, so the cluster may have newer events.
   */
  | { readonly kind: "position"; readonly position: FeedPosition; readonly isCutOff?: boolean }
  /** No node has responded for several seconds, so events may be missing. */
  | { readonly kind: "feed-lost" };

export interface FeedFollowerDependencies {
  readonly transport: Transport;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly fanout: ActorRef<FeedMessage>;
  /** Builds this fan-out's status report, which is sent with each renewal of the feed subscription. */
  readonly statusReport?: () => FeedRequest["note"];
  /**
   * Returns the id of the member in this process while the leader is at another site. The fan-out then takes
   * its events from that local member, because events from the leader would cross the link between the sites
   * a second time.
   */
  readonly preferredLocalMember?: (() => MemberId | undefined) | undefined;
  /**
   * The id of the member that runs in this process. That member is reachable even while the brokers reconnect
   * to each other.
   */
  readonly homeMember?: MemberId | undefined;
}

/**
 * Subscribes to the feed (the batches of applied events) of one raft-node at a time. The leader is preferred,
 * because it applies entries first. The fan-out leaves a node that is gone, doesn't respond, or knows no
 * leader while another node does. The fan-out returns to the leader once the leader responds again.
 *
 * A node's batches and its position reports (its current revision) arrive on one connection, in the order in
 * which they were sent. So a position that is ahead of the last batch means that batches were lost.
 */
export class FeedFollower {
  /**
   * The memory arena for received batches of events. Nothing else is allocated in it, so that the cached
   * recent events don't keep unrelated data in memory.
   */
  readonly #eventArena = new ByteArena();
  readonly #nodeDirectory: NodeDirectory;
  readonly #connectionStatusSubscription: Subscription;
  #followedNode: MemberId | undefined;
  /** The NATS inbox to which the followed node sends its batches of events. */
  #inbox: Inbox | undefined;
  /**
   * The subscription to the subject on which the node publishes its events for all fan-outs. It is used if
   * the node doesn't send them to {@link #inbox}.
   */
  #sharedFeedSubscription: Subscription | undefined;
  #renewalTimer: Timer | undefined;
  readonly #lastFailureTimes = new Map<MemberId, number>();
  #missedResponses = 0;
  #roundRobinCounter = 0;
  /**
   * The sequence number of the latest renewal request. It is used to tell a late response from the current
   * response.
   */
  #lastRequestNumber = 0;
  /**
   * How many responses from the followed node have reported no leader. The count is reset when that node has
   * a stable leader.
   */
  #leaderlessResponses = 0;
  /**
   * The time spent without a leader, summed up since the last stable leader. The sum isn't reset when the
   * fan-out switches nodes, because the next node may have no leader either.
   */
  #leaderlessMs = 0;
  /**
   * The time since which every response of the followed node has reported a leader. `undefined` if the latest
   * response reported none.
   */
  #hasLeaderSince: number | undefined;
  #wantsEvents = false;
  #wantsPreviousValues = false;
  /**
   * The time of the last response from a node, or of the last "feed-lost" message. The feed counts as lost
   * `FEED_LOST_AFTER_MS` later.
   */
  #feedLostTimerStartedAt: number;
  /** When the followed node last responded with its position (its current revision). */
  #lastPositionAt: number | undefined;
  /**
   * The latest revision of the member in this process, and how many times the leader has since reported a
   * later revision.
   */
  #localProgress = { revision: 0, timesBehind: 0 };
  #isClosed = false;

  constructor(private readonly dependencies: FeedFollowerDependencies) {
    const { transport, subjects, clock } = dependencies;
    this.#feedLostTimerStartedAt = clock.now();
    this.#nodeDirectory = new NodeDirectory(transport, subjects, () => this.#onLeaderChanged());
    this.#connectionStatusSubscription = transport.onStatus((status) => {
      if (status === "connected") this.#renewSubscription();
    });
    this.#renewSubscription();
  }

  /**
   * The node whose events the fan-out is subscribed to, and which it asks for history. `undefined` while
   * there is none.
   */
  get followed(): MemberId | undefined {
    return this.#followedNode;
  }

  /** Whether a node is followed and has responded recently. */
  get isReceivingFeed(): boolean {
    const { clock } = this.dependencies;
    return (
      this.#followedNode !== undefined &&
      this.#lastPositionAt !== undefined &&
      clock.now() - this.#lastPositionAt < FEED_LOST_AFTER_MS
    );
  }

  /** The current leader, as far as is known. */
  get leader(): MemberId | undefined {
    return this.#nodeDirectory.leader;
  }

  /** Asks all nodes who the leader is. Call this when the known leader no longer seems to lead. */
  findLeader(): void {
    this.#nodeDirectory.requestNotices();
  }

  /**
   * Tells the node whether this fan-out has any watchers, and whether any watcher needs previous key-values.
   * The node leaves out of its feed what no watcher needs.
   */
  setDemand(wantsEvents: boolean, wantsPreviousValues: boolean): void {
    const needsMore =
      (wantsEvents && !this.#wantsEvents) || (wantsPreviousValues && !this.#wantsPreviousValues);
    this.#wantsEvents = wantsEvents;
    this.#wantsPreviousValues = wantsPreviousValues;
    if (needsMore && this.#followedNode !== undefined) this.#renewSubscription();
  }

  /**
   * Checks immediately whether the followed node is still running. Call this when `member` hasn't responded
   * to a history request.
   */
  checkNode(member: MemberId): void {
    if (member === this.#followedNode && this.#missedResponses === 0) this.#renewSubscription();
  }

  close(): void {
    this.#isClosed = true;
    this.#renewalTimer?.cancel();
    this.#unfollow();
    this.#connectionStatusSubscription.unsubscribe();
    this.#nodeDirectory.close();
  }

  /**
   * Switches to the new leader's feed, unless that node has failed recently. Any other node delivers events
   * at least one message later, because Raft followers learn from the leader what is committed.
   */
  #onLeaderChanged(): void {
    const preferredNode = this.#preferredNode;
    if (this.#isClosed || preferredNode === undefined || preferredNode === this.#followedNode) return;
    if (this.#followedNode === undefined || this.#hasNotFailedRecently(preferredNode)) this.#followBestNode();
  }

  get #preferredNode(): MemberId | undefined {
    return this.dependencies.preferredLocalMember?.() ?? this.#nodeDirectory.leader;
  }

  /**
   * Unsubscribes from the current node's feed, and subscribes to the best available node, if there is one.
   */
  #followBestNode(): void {
    const { transport, logger } = this.dependencies;
    this.#unfollow();
    const chosenNode = this.#chooseNode();
    this.#missedResponses = 0;
    this.#leaderlessResponses = 0;
    if (chosenNode === undefined) return this.#searchForNodes();
    this.#followedNode = chosenNode;
    logger.info("following the feed of a node", { member: hexId(chosenNode) });
    this.#inbox = transport.openInbox(this.#onFeedBatch);
    this.#renewSubscription();
  }

  /**
   * Chooses the node to get events from. In order of preference: the local member if the leader is at another
   * site, the leader, the member in this process, and then any node by round robin. Nodes that failed
   * recently are used only if all nodes have failed.
   */
  #chooseNode(): MemberId | undefined {
    const { members, leader } = this.#nodeDirectory;
    // The leader may not be in `members` yet, because a follower may announce the leader before the leader
    // announces itself.
    const bestNode = [this.#preferredNode, leader, this.dependencies.homeMember].find(
      (member) => member !== undefined && this.#hasNotFailedRecently(member),
    );
    if (bestNode !== undefined) return bestNode;
    const healthyNodes = members.filter((member) => this.#hasNotFailedRecently(member));
    const candidates = healthyNodes.length > 0 ? healthyNodes : members;
    this.#roundRobinCounter += 1;
    return candidates[this.#roundRobinCounter % Math.max(1, candidates.length)];
  }

  #hasNotFailedRecently(member: MemberId): boolean {
    const failedAt = this.#lastFailureTimes.get(member);
    return failedAt === undefined || this.dependencies.clock.now() - failedAt >= AVOID_FAILED_NODE_MS;
  }

  #unfollow(): void {
    this.#inbox?.unsubscribe();
    this.#inbox = undefined;
    this.#unsubscribeFromSharedFeed();
    this.#followedNode = undefined;
  }

  #searchForNodes(): void {
    this.#reportIfFeedLost();
    this.#nodeDirectory.requestNotices();
    this.#scheduleRenewal(NODE_SEARCH_INTERVAL_MS);
  }

  /**
   * Schedules the next renewal of the feed subscription.
   *
   * @param delayMs The delay. Default: the regular interval.
   */
  #scheduleRenewal(delayMs?: number): void {
    this.#renewalTimer?.cancel();
    if (this.#isClosed) return;
    const { clock } = this.dependencies;
    const renew = (): void => this.#renewSubscription();
    this.#renewalTimer =
      delayMs === undefined
        ? setAlignedTimer(clock, RENEW_INTERVAL_MS, renew)
        : clock.setTimer(delayMs, renew);
  }

  #renewSubscription(): void {
    if (this.#isClosed) return;
    const followedNode = this.#followedNode;
    if (followedNode === undefined) {
      if (this.#nodeDirectory.members.length > 0) return this.#followBestNode();
      return this.#searchForNodes();
    }
    const { transport, subjects } = this.dependencies;

    this.#scheduleRenewal();
    this.#lastRequestNumber += 1;
    const requestNumber = this.#lastRequestNumber;
    const statusReport = this.dependencies.statusReport?.();
    const request = encodeFeedRequest({
      events: this.#wantsEvents,
      withoutPrev: !this.#wantsPreviousValues,
      ownSubject: this.#inbox?.subject ?? "",
      note: statusReport,
    });
    transport.request(
      subjects.node(followedNode, "feed"),
      request,
      { timeoutMs: RENEW_TIMEOUT_MS },
      (result) => {
        if (!this.#isClosed && followedNode === this.#followedNode)
          this.#onRenewalResult(followedNode, result, requestNumber);
      },
    );
    if (this.#wantsEvents && followedNode === this.dependencies.preferredLocalMember?.())
      this.#compareWithLeader(followedNode, statusReport);
  }

  /**
   * Asks the leader for its revision, and switches away from the local member if that member makes no
   * progress while the leader does (for example while it fetches a snapshot). The request also carries the
   * fan-out's status report to the leader, which uses it for metrics.
   */
  #compareWithLeader(localMember: MemberId, statusReport: FeedRequest["note"]): void {
    const { transport, subjects } = this.dependencies;
    const { leader } = this.#nodeDirectory;
    if (leader === undefined) return;
    const request = encodeFeedRequest({ events: false, ownSubject: "", note: statusReport });
    transport.request(subjects.node(leader, "feed"), request, { timeoutMs: RENEW_TIMEOUT_MS }, (result) => {
      if (
        this.#isClosed ||
        localMember !== this.#followedNode ||
        (decodePosition(result)?.revision ?? 0) <= this.#localProgress.revision
      )
        return;
      this.#localProgress.timesBehind += 1;
      if (this.#localProgress.timesBehind >= RESPONSES_UNTIL_STUCK) this.#abandonFailedNode(localMember);
    });
  }

  #recordLocalProgress({ memberId, revision }: FeedPosition): void {
    if (memberId === this.dependencies.preferredLocalMember?.() && revision !== this.#localProgress.revision)
      this.#localProgress = { revision, timesBehind: 0 };
  }

  #onRenewalResult(followedNode: MemberId, result: RequestResult, requestNumber: number): void {
    const position = decodePosition(result);
    if (position === undefined) {
      this.#reportIfFeedLost();
      if (result.kind === "not-sent") return; // the connection is down, which is not the node's fault
      this.#missedResponses += 1;
      if (result.kind === "no-responders" || this.#missedResponses >= 2) {
        this.#nodeDirectory.markUnresponsive(followedNode);
        this.#abandonFailedNode(followedNode);
      } else if (requestNumber === this.#lastRequestNumber) this.#renewSubscription();
      return;
    }
    this.#missedResponses = 0;
    this.#lastFailureTimes.delete(followedNode);
    this.#recordLeader(position);
    this.#recordLocalProgress(position);
    this.#lastPositionAt = this.dependencies.clock.now();
    this.#feedLostTimerStartedAt = this.#lastPositionAt;
    if (position.atOwnSubject) this.#unsubscribeFromSharedFeed();
    else if (this.#sharedFeedSubscription === undefined) return this.#subscribeToSharedFeed(followedNode);
    const isCutOff = this.#leaderlessMs >= Math.max(CUT_OFF_AFTER_MS_MIN, position.leaderLostAfterMs);
    this.dependencies.fanout.tell({ kind: "position", position, isCutOff });
    if (position.leader === undefined) this.#leaderlessResponses += 1;
    const { leader } = this.#nodeDirectory;
    // A node that repeatedly reports no leader may be cut off from the other nodes. The leader then has newer
    // events, so look for it.
    if (position.leader !== undefined || this.#leaderlessResponses < 2) return this.#probePreferredNode();
    this.#nodeDirectory.requestNotices();
    if (leader !== undefined && leader !== followedNode) this.#abandonFailedNode(followedNode);
  }

  #recordLeader({ leader, memberId }: FeedPosition): void {
    const now = this.dependencies.clock.now();
    if (this.#hasLeaderSince === undefined) this.#leaderlessMs += now - (this.#lastPositionAt ?? now);
    this.#hasLeaderSince = leader === undefined ? undefined : (this.#hasLeaderSince ?? now);
    // A node that is itself the leader has a quorum, so it counts as stable immediately.
    if (leader === memberId || now - (this.#hasLeaderSince ?? now) >= STABLE_LEADER_MS) {
      this.#leaderlessResponses = 0;
      this.#leaderlessMs = 0;
    }
  }

  /**
   * Switches to the preferred node: the local member, or a leader that failed earlier. That node must first
   * respond to a probe. Otherwise an unreachable node would interrupt the flow of events again and again.
   */
  #probePreferredNode(): void {
    const { transport, subjects, clock } = this.dependencies;
    const preferredNode = this.#preferredNode;
    if (
      preferredNode === undefined ||
      preferredNode === this.#followedNode ||
      !this.#hasNotFailedRecently(preferredNode)
    )
      return;
    this.#lastFailureTimes.set(preferredNode, clock.now()); // the node counts as failed until it responds
    const request = encodeFeedRequest({ events: false, ownSubject: "" });
    transport.request(
      subjects.node(preferredNode, "feed"),
      request,
      { timeoutMs: RENEW_TIMEOUT_MS },
      (result) => {
        const position = decodePosition(result);
        if (position?.leader === undefined || position.leader !== this.#nodeDirectory.leader) return;
        this.#recordLocalProgress(position);
        if (position.leader !== preferredNode && this.#localProgress.timesBehind >= RESPONSES_UNTIL_STUCK)
          return;
        this.#lastFailureTimes.delete(preferredNode);
        this.#onLeaderChanged();
      },
    );
  }

  /**
   * Subscribes to the subject on which the node publishes its events for all fan-outs. This is needed when
   * the node already serves too many fan-outs to send the events to this fan-out's own inbox.
   */
  #subscribeToSharedFeed(followedNode: MemberId): void {
    const { transport, subjects } = this.dependencies;
    invariant(followedNode === this.#followedNode, "a fan-out hears the feed of one node at a time");
    this.#sharedFeedSubscription = transport.subscribe(subjects.feed(followedNode), this.#onFeedBatch);
    // Ask for the node's revision again, because events before the subscription were missed.
    this.#renewSubscription();
  }

  #unsubscribeFromSharedFeed(): void {
    this.#sharedFeedSubscription?.unsubscribe();
    this.#sharedFeedSubscription = undefined;
  }

  #abandonFailedNode(failedNode: MemberId): void {
    this.#lastFailureTimes.set(failedNode, this.dependencies.clock.now());
    this.#nodeDirectory.requestNotices();
    this.#unfollow();
    // If all nodes have failed, wait before the next attempt, to avoid a busy loop of requests.
    this.#missedResponses = 0;
    this.#scheduleRenewal(
      this.#nodeDirectory.members.some((member) => !this.#lastFailureTimes.has(member))
        ? 0
        : NODE_SEARCH_INTERVAL_MS,
    );
  }

  readonly #onFeedBatch = (message: InboundMessage): void => {
    const batch = tryDecode(decodeFeedBatch, retainPayload(message, this.#eventArena));
    if (batch === undefined) return this.dependencies.logger.warn("ignored a malformed feed batch", {});
    this.dependencies.fanout.tell({ kind: "feed", batch, trace: traceContextOf(message.headers) });
  };

  #reportIfFeedLost(): void {
    const { clock, fanout } = this.dependencies;
    if (clock.now() - this.#feedLostTimerStartedAt < FEED_LOST_AFTER_MS) return;
    this.#feedLostTimerStartedAt = clock.now();
    fanout.tell({ kind: "feed-lost" });
  }
}

function decodePosition(result: RequestResult): FeedPosition | undefined {
  return result.kind === "answer" ? tryDecode(decodeFeedPosition, result.payload) : undefined;
}
