import { type Actor, assertNever } from "@quorate/base";
import { topWatchers, type NamedWatchers } from "@quorate/inspection";
import type { MemoryPressure } from "@quorate/memory";
import type { Revision } from "@quorate/mvcc";
import type { WatchOrigin } from "@quorate/protocol";
import type { TraceContext, Tracer } from "@quorate/telemetry";
import type { TokenProvider } from "@quorate/tokens";
import {
  WatchHub,
  type HistoryQuery,
  type StreamId,
  type WatchDelivery,
  type WatchHubOptions,
} from "@quorate/watch";
import type { FeedPosition, Subjects } from "@quorate/wire";
import { WatchPermissions } from "../watch-permissions";
import type { JsonOpenMessage } from "../json/json-requests";
import type { JsonWatchesMessage } from "../json/json-watches";
import {
  EVENT_PUBLISHER_STREAM_ID,
  EventPublisher,
  type EventPublisherMessage,
  type PublisherElectionMessage,
} from "../publishing/event-publisher";
import { DeliveryPacer } from "./delivery-pacer";
import { FanoutSpans } from "./fanout-spans";
import type { FeedMessage } from "../feed/feed-follower";
import type { HistoryMessage } from "../feed/history-reader";
import type { RevisionMessage, RevisionQuery } from "../feed/revision-reader";
import {
  SubscriberStreams,
  type ControlMessage,
  type OpenMessage,
  type SubscriberStreamsDependencies,
  type SubscriberStreamsOptions,
  type WatchersCountedMessage,
} from "./subscriber-streams";

export type FanoutMessage =
  | FeedMessage
  | HistoryMessage
  | RevisionMessage
  | EventPublisherMessage
  | JsonWatchesMessage
  | JsonOpenMessage
  | OpenMessage
  | ControlMessage
  /**
   * A wake-up message without content. It makes the actor run again, so that more events are replayed or
   * delivered.
   */
  | { readonly kind: "replay" }
  | WatchersCountedMessage
  /**
   * The periodic timer tick. It drops subscribers that have been idle for too long, and watchers that remain
   * behind the compacted revision.
   */
  | { readonly kind: "tick" };

export interface FanoutActorOptions extends WatchHubOptions, SubscriberStreamsOptions {
  /**
   * The maximum bytes of large deliveries to subscribers that the actor sends in one run through its mailbox.
   */
  readonly deliveryTurnBytes: number;
  /**
   * The flow-control window for changes that are published as plain NATS messages: the maximum bytes that the
   * broker hasn't confirmed yet.
   */
  readonly eventWindowBytes: number;
  /**
   * If set, only changes of keys with these prefixes are published as plain NATS messages, whether
   * authentication is on or off.
   */
  readonly eventPrefixes?: readonly Uint8Array[] | undefined;
}

export interface FanoutActorDependencies extends Omit<
  SubscriberStreamsDependencies,
  "tell" | "hub" | "origin" | "guard" | "permissions"
> {
  readonly tokens: TokenProvider;
  readonly memory: MemoryPressure;
  readonly tracer: Tracer;
  readonly subjects: Subjects;
  /** Asks the broker to confirm all published messages. The result arrives as a "flushed" message. */
  readonly flush: () => void;
  /** Posts a message to this actor's own mailbox. */
  readonly tell: (message: FanoutMessage) => void;
  /**
   * Called after each run through the mailbox, so that a history read can start if a watcher now needs one.
   */
  readonly onTurnEnded: () => void;
}

/**
 * The fan-out's actor. It owns the `WatchHub`, which matches events to the watch streams of all subscribers,
 * and passes the events from a raft-node to that hub. Each run through the mailbox sends at most one message
 * per stream. While the fan-out is connected to no node, there is no hub. New streams are then refused, and
 * subscribers that ask about an existing stream learn that it has ended, so that they can try another
 * fan-out.
 *
 * The hub doesn't get events that were written under a newer version of the users and roles than the fan-out
 * knows. It reads such events later as history, after the watches that are no longer permitted have been
 * ended.
 */
export class FanoutActor implements Actor<FanoutMessage> {
  readonly #streams: SubscriberStreams;
  readonly #permissions: WatchPermissions;
  readonly #eventPublisher: EventPublisher;
  readonly #spans: FanoutSpans;
  readonly #pacer: DeliveryPacer;
  #hub: WatchHub | undefined;
  /** The cluster, member and term of the raft-node whose events the fan-out receives. */
  #origin: Omit<WatchOrigin, "authVersion"> = { clusterId: 0n, memberId: 0n, term: 0 };
  /** The revision that the followed raft-node reported last time. */
  #lastPositionRevision = 0 as Revision;
  /**
   * True if this fan-out is elected to publish changes as NATS messages, but publishes nothing because
   * authentication is on.
   */
  #isPublishingSuppressed = false;
  #isWakeUpScheduled = false;

  constructor(
    private readonly options: FanoutActorOptions,
    private readonly dependencies: FanoutActorDependencies,
  ) {
    this.#pacer = new DeliveryPacer(options.deliveryTurnBytes, {
      ...dependencies,
      scheduleTurn: () => this.#scheduleTurn(),
    });
    this.#spans = new FanoutSpans(dependencies.tracer);
    this.#permissions = new WatchPermissions(dependencies.tokens);
    this.#streams = new SubscriberStreams(options, {
      ...dependencies,
      permissions: this.#permissions,
      hub: () => this.#hub,
      origin: () => ({ ...this.#origin, ...this.#permissions.stamp }),
      guard: (id, work) => this.#runGuarded(id, work),
    });
    this.#eventPublisher = new EventPublisher(
      options.eventWindowBytes,
      dependencies.subjects,
      dependencies.logger,
      dependencies.publish,
      dependencies.flush,
      options.eventPrefixes,
    );
  }

  /** Returns the next range of past events that watchers need, or `undefined` if none should be read now. */
  nextHistoryQuery(): HistoryQuery | undefined {
    const hub = this.#hub;
    if (hub === undefined || this.#permissions.areOutdated || !this.#pacer.mayReadHistory(hub))
      return undefined;
    return hub.nextHistoryQuery();
  }

  /** The query for the cluster's revision, users and roles that must be sent now, if any. */
  get nextRevisionQuery(): RevisionQuery | undefined {
    if (this.#hub === undefined) return undefined;
    const { areOutdated, needConfirmation } = this.#permissions;
    if (areOutdated) return { requestNumber: 0, linearizable: false };
    const requestNumber = this.#streams.newestRequestAwaitingLeader;
    return requestNumber === undefined && !needConfirmation
      ? undefined
      : { requestNumber: requestNumber ?? 0, linearizable: true };
  }

  /**
   * True if changes must not be published as NATS messages. While authentication is on, only the prefixes in
   * `--event-prefixes` may be published, because the broker can't enforce roles.
   */
  get areEventsForbidden(): boolean {
    return this.options.eventPrefixes === undefined && this.#permissions.isAuthRequired;
  }

  get clusterId(): bigint {
    return this.#origin.clusterId;
  }

  get hasWatchers(): boolean {
    return this.#hub !== undefined && this.#hub.watcherCount > 0;
  }

  /**
   * Returns the revision from which the member in this process should keep its history, or `undefined` if no
   * watcher needs any.
   */
  retainFromRevision(): Revision | undefined {
    return this.hasWatchers ? this.#hub?.retainFromRevision() : undefined;
  }

  /** Whether any watcher wants previous key-values. */
  get wantsPrevious(): boolean {
    return this.#hub?.wantsPrevious ?? false;
  }

  /** The revision up to which any fan-out has published events as NATS messages, or 0 if that is unknown. */
  get eventsPublished(): Revision {
    return this.#eventPublisher.published;
  }

  /** The trace context of a watcher that waits for history, if any such watcher is traced. */
  get historyTrace(): TraceContext | undefined {
    return this.#spans.oldestCatchUpTrace;
  }

  get streamCount(): number {
    return this.#streams.size;
  }

  get isCutOffWithoutLeader(): boolean {
    return this.#streams.isCutOffWithoutLeader;
  }

  watchersByUser(): Map<string, number> {
    return this.#streams.watchersByUser();
  }

  watchersByService(): NamedWatchers[] {
    return topWatchers(this.#streams.namedWatchers());
  }

  /**
   * Ends all JSON watches before the process exits, so that their clients switch to another fan-out
   * immediately.
   */
  stop(): void {
    this.#streams.endJson("the fan-out stops: ask again, from next_revision on");
  }

  /**
   * Handles a message. An exception ends the watch stream that caused it, or all streams if no single stream
   * is to blame. Subscribers then reopen their streams, and miss no event.
   */
  receive(message: FanoutMessage): void {
    let stream: StreamId | undefined;
    if (message.kind === "open") stream = message.open.stream;
    else if (message.kind === "control") stream = message.control.stream;
    else if ("stream" in message) stream = message.stream;
    this.#runGuarded(stream, () => this.#handleMessage(message));
  }

  #handleMessage(message: FanoutMessage): void {
    switch (message.kind) {
      case "feed": {
        const { batch, trace } = message;
        if (trace !== undefined) this.#spans.onFeedBatch(trace);
        if (batch.traces !== undefined) this.#streams.addTraces(batch.traces);
        this.#origin = { ...this.#origin, term: Math.max(this.#origin.term, batch.term) };
        this.#permissions.recordNodeVersion(batch);
        if (!batch.bare && !this.#permissions.areOutdated) return this.#hub?.feed(batch);
        if (batch.changedPrefixes !== undefined) return this.#hub?.skipLarge(batch, batch.changedPrefixes);
        if (batch.bare) return this.#hub?.skipUnwatched(batch);
        this.#hub?.skipTo(batch.revision); // watchers read these events from history
        return this.#hub?.compacted(batch.compactRevision);
      }
      case "position":
        this.#onPosition(message.position);
        return this.#streams.setCutOff(message.isCutOff === true, message.position.leader !== undefined);
      case "feed-lost":
        return this.#onFeedLost();
      case "history":
        return this.#onHistoryRead(message);
      case "revision":
        return this.#onRevision(message);
      case "open":
        this.#streams.open(message);
        return this.#spans.onWatchersCreated(message.open.stream, message.trace);
      case "control":
        this.#streams.control(message);
        return this.#spans.onWatchersCreated(message.control.stream, message.trace);
      case "publisher-election":
        return this.#onElection(message);
      case "flushed":
        return this.#eventPublisher.onFlushed(this.#hub, message.isConfirmed);
      case "json-open":
        this.#spans.onWatchersCreated(undefined, message.trace);
        return this.#streams.openJson(message);
      case "json-sent":
      case "json-heartbeat":
        return this.#streams.receiveJson(message);
      case "replay":
        this.#isWakeUpScheduled = false;
        return;
      case "watchers-counted":
        return;
      case "tick":
        this.#hub?.tick();
        return this.#streams.tick();
      default:
        return assertNever(message);
    }
  }

  turnEnded(): void {
    let deliveries: readonly WatchDelivery[] = [];
    this.#runGuarded(
      undefined,
      () => (deliveries = this.#hub === undefined ? [] : this.#pacer.take(this.#hub)),
    );
    for (const delivery of deliveries) this.#runGuarded(delivery.stream, () => this.#deliver(delivery));
    this.#spans.turnEnded(deliveries.length, (id) => this.#hub?.isBehind(id) ?? false);
    if (this.#hub?.isReplaying === true) this.#scheduleTurn();
    this.#streams.respondWithPositions();
    this.dependencies.onTurnEnded();
  }

  #scheduleTurn(): void {
    if (this.#isWakeUpScheduled) return;
    this.#isWakeUpScheduled = true;
    this.dependencies.tell({ kind: "replay" });
  }

  #onPosition(position: FeedPosition): void {
    const { clusterId, memberId, term, revision, compactRevision } = position;
    const isSameNode = this.#origin.memberId === memberId;
    this.#origin = { clusterId, memberId, term };
    this.#permissions.onPosition(position);
    if (this.areEventsForbidden) this.#eventPublisher.suppress(this.#hub, revision);
    if (this.#hub === undefined) {
      this.dependencies.logger.info("serving watches", { revision });
      this.#hub = new WatchHub(this.options, position, this.dependencies.clientMemory);
      this.#eventPublisher.onHubOpened(revision);
      return;
    }
    // A raft-node in the same process sends its position (its current revision) directly, but its events
    // travel through the broker. So a position may arrive before its events. Events count as lost only if
    // they are still missing when the next position arrives.
    const expectedRevision = isSameNode ? this.#lastPositionRevision : revision;
    this.#lastPositionRevision = revision;
    if (expectedRevision > this.#hub.revision) {
      this.dependencies.logger.info("the feed has a gap; going on with history", {
        from: this.#hub.revision,
        to: expectedRevision,
      });
      this.#hub.skipTo(expectedRevision);
    }
    this.#hub.compacted(Math.min(compactRevision, this.#hub.revision) as Revision);
  }

  #onRevision(message: RevisionMessage): void {
    const { requestNumber, revision, isCurrent } = message;
    if (this.#permissions.update(message)) {
      this.#streams.onUsersChanged();
      if (this.areEventsForbidden) this.#eventPublisher.suppress(this.#hub, revision);
    }
    // As in etcd, a cluster without users serves watches even without a quorum. So in such a cluster the
    // revision need not be confirmed by a linearizable read.
    if (isCurrent || !this.#permissions.hasUsers) this.#streams.onLeaderRevision(requestNumber, revision);
  }

  #onElection(message: PublisherElectionMessage): void {
    const isSuppressed = message.isElected && this.areEventsForbidden;
    if (isSuppressed && !this.#isPublishingSuppressed)
      this.dependencies.logger.warn(
        "authentication is on, so event subjects are silent: use watches, or choose keys with --event-prefixes",
      );
    this.#isPublishingSuppressed = isSuppressed;
    this.#eventPublisher.onElection(this.#hub, { ...message, isElected: message.isElected && !isSuppressed });
  }

  #onFeedLost(): void {
    if (this.#hub === undefined) return;
    this.dependencies.logger.warn("no node answers: streams are given up", { streams: this.#streams.size });
    this.#discardHub();
  }

  #discardHub(): void {
    this.#hub?.abandon();
    this.#hub = undefined;
    this.#eventPublisher.hubLost();
    this.#streams.hubLost();
  }

  #onHistoryRead(message: HistoryMessage): void {
    const { read } = message;
    this.#pacer.onHistoryRead();
    if ("compactRevision" in read) return this.#hub?.historyCompacted(read.compactRevision, read);
    // These events may come from a member that lags behind the followed node, and so has an older auth
    // version. Don't record that version if the users and roles are already known to be outdated, because it
    // would hide that fact.
    if (!this.#permissions.areOutdated) this.#permissions.recordNodeVersion(read);
    if (!this.#permissions.areOutdated) this.#hub?.history(read);
  }

  #deliver(delivery: WatchDelivery): void {
    const hub = this.#hub!;
    if (delivery.stream === EVENT_PUBLISHER_STREAM_ID) this.#eventPublisher.deliver(hub, delivery);
    else this.#streams.deliver(hub, delivery);
  }

  /**
   * Runs `work`. If it throws, logs the error and ends the affected watch streams.
   *
   * @param streamId The stream to end after an error, or `undefined` to end all streams.
   */
  #runGuarded(streamId: StreamId | undefined, work: () => void): void {
    try {
      work();
    } catch (error) {
      const { logger } = this.dependencies;
      if (streamId === undefined) {
        logger.error("all watch streams are ended after an error", { error });
        return this.#discardHub();
      }
      logger.error("a watch stream is ended after an error", { error });
      this.#runGuarded(undefined, () => this.#streams.close(streamId));
      if (streamId === EVENT_PUBLISHER_STREAM_ID) this.#eventPublisher.hubLost();
    }
  }
}
