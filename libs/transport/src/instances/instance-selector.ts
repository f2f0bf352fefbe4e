/**
 * Selects the instance that gets the new requests of a `Route`, and keeps track of the health of instances.
 *
 * It sends two kinds of probes. A *discovery probe* goes to the queue group, so the broker picks a random
 * instance. A *health check* goes to the subject of one instance. While no healthy instance is known, a
 * *search* sends rounds of discovery probes, with backoff.
 */
import { backOffMs, type Instant } from "@quorate/base";
import type { InstanceInfo } from "../core/instance-subjects";
import type { InstanceState, RequestResult } from "../transport";
import { Instance } from "./instance";
import { Prober, type DiscoveryListener, type ProberDependencies } from "./prober";
import { isUndelivered, type RoutedRequest } from "./routed-request";

/** The callbacks that `InstanceSelector` needs from the `Route` that owns it. */
export interface SelectorHost {
  readonly hasQueuedRequests: () => boolean;
  /** Called when `instance` has responded to a health check. */
  readonly onResponsive: (instance: Instance<RoutedRequest>) => void;
  /** Called each time `instance` is selected, even if it was the selected instance already. */
  readonly onSelected: (instance: Instance<RoutedRequest>) => void;
  /**
   * Called when a discovery probe (a request to the whole queue group) has failed, so that no instance can be
   * found. The queued requests would fail with the same `result`.
   */
  readonly onSearchFailed: (result: RequestResult) => void;
}

/** Which service instance gets the new requests, and since when. */
type Selection =
  | { readonly kind: "none" }
  | { readonly kind: "selected"; readonly instance: Instance<RoutedRequest>; readonly since: Instant };

/**
 * The state of the search for a healthy service instance. A search starts when another instance is first
 * needed, and ends when a ready instance is selected.
 */
type Search = { readonly kind: "idle" } | ActiveSearch;

interface ActiveSearch {
  readonly kind: "active";
  readonly since: Instant;
  probeRoundCount: number;
  nextRoundAt: Instant;
}

const NO_SEARCH: Search = { kind: "idle" };

/** The shortest time between two health checks of an instance. */
const CHECK_INTERVAL_MIN_MS = 500;
/**
 * The interval between health checks of an instance that is getting requests. Quick responses alone don't
 * show that the instance is ready, because a response to a batch may contain only rejections.
 */
const CHECK_INTERVAL_IN_USE_MS = 1000;
/** The backoff between two rounds of discovery probes during a search for a healthy instance. */
const PROBE_ROUND_BACKOFF = { firstMs: 100, maxMs: 1000 };
/**
 * The number of probe rounds after which a healthy instance has almost certainly been found. Four rounds have
 * 12 probes, and each probe goes to a random instance. If one of two instances has failed, the chance that
 * all probes miss the healthy one is 1 in 2^12, or about 1 in 4,000.
 */
const SUFFICIENT_PROBE_ROUNDS = 4;
const PROBES_PER_ROUND = 3;
/**
 * Caps the delay between probe rounds while the selected instance is unresponsive. During the first
 * `durationMs` of the search, the delay is at most `maxMs`.
 *
 * The instance's broker may be frozen, which cuts off all instances on that broker. These instances reconnect
 * to other brokers after a second or two. But most probes still go to their old subscriptions, so many probes
 * are needed.
 */
const UNRESPONSIVE_BACKOFF = { maxMs: 400, durationMs: 3000 };
/**
 * How long a client stays with the selected instance before it probes for another one, to balance the load.
 * The time depends on the state that the instance reports; "spread" asks clients to switch often. An
 * instance's private subject stays valid for longer than these times.
 */
const REBALANCE_AFTER_MS: Readonly<Record<InstanceState, number>> = {
  ready: 5000,
  spread: 20,
  unready: 5000,
};

export class InstanceSelector {
  /**
   * The selected instance, and formerly selected instances that still have requests in flight. The key is
   * made of the instance's id and its connection.
   */
  readonly #instances = new Map<string, Instance<RoutedRequest>>();
  readonly #prober: Prober;
  #selection: Selection = { kind: "none" };
  #search = NO_SEARCH;
  #lastDiscoveryAt = -Infinity;

  constructor(
    private readonly groupSubject: string,
    private readonly host: SelectorHost,
    private readonly dependencies: ProberDependencies,
  ) {
    this.#prober = new Prober(groupSubject, this.#createDiscoveryListener(), dependencies);
  }

  get instances(): ReadonlyMap<string, Instance<RoutedRequest>> {
    return this.#instances;
  }

  /** The selected instance, or `undefined` if there is none or its subject has expired or is unreachable. */
  get current(): Instance<RoutedRequest> | undefined {
    const selection = this.#selection;
    if (selection.kind === "none" || selection.instance.subjectState === "gone") return undefined;
    return selection.instance;
  }

  /**
   * Returns the instance to use when there is no time for a probe. If the selected instance's subject may
   * have expired, returns a stand-in that addresses the whole queue group.
   */
  fallbackInstance(): Instance<RoutedRequest> {
    const isSelectionRecent = this.#selectedForMs(this.#now) < REBALANCE_AFTER_MS.ready;
    return (
      (isSelectionRecent ? this.current : undefined) ?? new Instance(this.groupSubject, this.groupSubject)
    );
  }

  /** Returns how long the current search for a healthy instance has lasted, or 0 if no search is active. */
  searchDurationMs(): number {
    const now = this.#now;
    return now - (this.#activeSearch?.since ?? now);
  }

  /** Sends the probes that are due while `instance` gets requests. */
  probeWhileInUse(instance: Instance<RoutedRequest>, now: Instant): void {
    const msSinceLastCheck = Math.min(now - instance.lastCheckAt, this.#selectedForMs(now));
    if (msSinceLastCheck >= CHECK_INTERVAL_IN_USE_MS) this.checkHealth(instance);
    if (instance.state === "unready") return this.searchIfNeeded();
    if (!this.#isRebalanceDue(instance, now)) return;
    // A discovery probe may be lost, or may find an unready instance. So the probe is repeated at a short
    // interval.
    const intervalMs = Math.min(REBALANCE_AFTER_MS[instance.state], CHECK_INTERVAL_MIN_MS);
    if (now - this.#lastDiscoveryAt >= intervalMs) this.#discover();
  }

  /**
   * Sends a health check to `instance`, unless the previous check was less than `CHECK_INTERVAL_MIN_MS` ago.
   */
  checkHealth(instance: Instance<RoutedRequest>): void {
    const sentAt = this.#now;
    const { subject } = instance;
    if (this.#prober.isClosed || sentAt - instance.lastCheckAt < CHECK_INTERVAL_MIN_MS) return;
    instance.recordCheckSent(sentAt);
    if (subject === this.groupSubject) return this.#discover();
    this.#prober.probe(subject, (result, info) => {
      if (isUndelivered(result)) instance.recordUndelivered(subject);
      if (result.kind === "answer") {
        instance.recordResponse(sentAt, this.#now);
        instance.state = info?.state ?? instance.state;
        this.host.onResponsive(instance);
      }
      this.searchIfNeeded();
    });
  }

  /** Sends the next round of discovery probes, if requests need another instance and the round is due. */
  searchIfNeeded(): void {
    const now = this.#now;
    const { current } = this;
    const hasStuckRequests = [...this.#instances.values()].some((instance) =>
      this.#blocksRequests(instance, now),
    );
    const needsSelection = current === undefined || this.#isRebalanceDue(current, now);
    if (!hasStuckRequests && !(needsSelection && this.host.hasQueuedRequests())) return;

    const search = this.#activeSearch ?? { kind: "active", since: now, probeRoundCount: 0, nextRoundAt: now };
    this.#search = search;
    if (now < search.nextRoundAt) return;
    search.probeRoundCount += 1;
    const isBackoffLimited =
      current?.isUnresponsive(now) === true && now - search.since < UNRESPONSIVE_BACKOFF.durationMs;
    const maxDelayMs = isBackoffLimited ? UNRESPONSIVE_BACKOFF.maxMs : Infinity;
    search.nextRoundAt = now + Math.min(backOffMs(PROBE_ROUND_BACKOFF, search.probeRoundCount), maxDelayMs);

    // If several probe rounds have found no ready instance while the selected instance still responds, then
    // all instances are unready: the cluster itself is failing, and extra probes would not help.
    const isClusterFailing =
      search.probeRoundCount > SUFFICIENT_PROBE_ROUNDS && current?.isUnresponsive(now) === false;
    const needsSeveralProbes = (hasStuckRequests || search.probeRoundCount > 1) && !isClusterFailing;
    const probeCount = needsSeveralProbes ? PROBES_PER_ROUND : 1;
    for (let i = 0; i < probeCount; i += 1) this.#discover();
  }

  /**
   * Handles the broker's permission error for the queue group's subject. Returns true if a discovery probe
   * caused the error. In that case, later requests go straight to the queue group. The broker denies them
   * too, so their callers get the error.
   */
  handleGroupDenial(): boolean {
    if (!this.#prober.handleDenial()) return false;
    this.#select(this.#registerGroup(this.#now));
    return true;
  }

  /**
   * Handles a permission error for the subject of the instance `id`. Returns false if nothing was sent to
   * that instance.
   */
  handleInstanceDenial(id: string): boolean {
    const wasInstanceAddressed =
      this.#prober.isTestingReachability(id) ||
      this.#findById(id).some(({ subjectState }) => subjectState === "valid");
    if (wasInstanceAddressed) this.#prober.markUnreachable(id);
    return wasInstanceAddressed;
  }

  /** Stops the health checks. Responses that still arrive for earlier probes are ignored. */
  close(): void {
    this.#prober.close();
  }

  get #now(): Instant {
    return this.dependencies.clock.now();
  }

  /**
   * The current search for a healthy instance. `undefined` if there is none, or if its next probe round is
   * long overdue.
   *
   * A search survives short pauses without requests. Such pauses occur when calls find no leader, and are
   * retried after a delay. If each retry started a new search, the probes would never back off.
   */
  get #activeSearch(): ActiveSearch | undefined {
    const now = this.#now;
    const search = this.#search;
    return search.kind === "active" && now - search.nextRoundAt <= PROBE_ROUND_BACKOFF.maxMs
      ? search
      : undefined;
  }

  #selectedForMs(now: Instant): number {
    return this.#selection.kind === "selected" ? now - this.#selection.since : Infinity;
  }

  #isRebalanceDue({ state }: Instance<RoutedRequest>, now: Instant): boolean {
    return this.#selectedForMs(now) >= REBALANCE_AFTER_MS[state];
  }

  /** True if `instance` is failing while requests depend on it. */
  #blocksRequests(instance: Instance<RoutedRequest>, now: Instant): boolean {
    if (!instance.isFailing(now)) return false;
    if (instance.inFlight.size > 0 && !instance.isReplaced) return true;
    return instance === this.current && this.host.hasQueuedRequests();
  }

  /** Sends a discovery probe to the queue group, to find an instance. */
  #discover(): void {
    this.#lastDiscoveryAt = this.#now;
    this.#prober.discover();
  }

  #createDiscoveryListener(): DiscoveryListener {
    // Sending to the whole queue group is the last resort, because the broker may deliver such requests to an
    // unresponsive instance.
    const onGroupFound = (sentAt: Instant): void => {
      const { current } = this;
      if (current === undefined || current.id === this.groupSubject || current.isFailing(this.#now))
        this.#selectIfBetter(this.#registerGroup(sentAt));
    };
    return {
      onInstanceFound: (id, info, sentAt) => this.#selectIfBetter(this.#registerInstance(id, info, sentAt)),
      onGroupFound,
      onUnreachable: (id) => {
        for (const instance of this.#findById(id)) instance.subjectState = "gone";
        onGroupFound(this.#now);
      },
      onFailure: (result) => {
        if (this.current?.hasRespondedRecently(this.#now) === true) return;
        this.#search = NO_SEARCH;
        this.host.onSearchFailed(result);
      },
    };
  }

  #findById(id: string): Instance<RoutedRequest>[] {
    return [...this.#instances.values()].filter((instance) => instance.id === id);
  }

  /**
   * Adds or updates an instance that has responded to a discovery probe, and forgets the instances that are
   * no longer in use.
   */
  #registerInstance(id: string, info: InstanceInfo, sentAt: Instant): Instance<RoutedRequest> {
    const selected = this.#selection.kind === "selected" ? this.#selection.instance : undefined;
    for (const [key, knownInstance] of this.#instances)
      if (knownInstance !== selected && knownInstance.inFlight.size === 0) this.#instances.delete(key);
    const key = `${id} ${info.connection}`;
    const instance = this.#instances.get(key) ?? new Instance<RoutedRequest>(id, info.subject);
    this.#instances.set(key, instance);
    instance.update(info);
    instance.recordResponse(sentAt, this.#now);
    return instance;
  }

  /**
   * Registers the whole queue group as a pseudo-instance, whose id is the group's subject. The
   * pseudo-instance stands for all instances that this client can't address directly.
   */
  #registerGroup(sentAt: Instant): Instance<RoutedRequest> {
    const subject = this.groupSubject;
    return this.#registerInstance(subject, { state: "ready", subject, connection: "" }, sentAt);
  }

  #selectIfBetter(candidate: Instance<RoutedRequest>): void {
    const now = this.#now;
    const { current } = this;
    if (current === undefined || current === candidate) return this.#select(candidate);
    const mayRebalance = current.id === this.groupSubject || this.#isRebalanceDue(current, now);
    const isReady = candidate.state !== "unready";
    if (candidate.isBetterThan(current, now) || (isReady && mayRebalance)) this.#select(candidate);
  }

  #select(instance: Instance<RoutedRequest>): void {
    this.#selection = { kind: "selected", instance, since: this.#now };
    if (instance.state !== "unready") this.#search = NO_SEARCH;
    this.host.onSelected(instance);
  }
}
