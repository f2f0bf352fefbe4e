import { EMPTY_BYTES, type Clock, type Instant } from "@quorate/base";
import { newProbe, type InstanceInfo } from "../core/instance-subjects";
import { inboxOf } from "../subject";
import type { Headers, RequestResult, Transport } from "../transport";

export interface ProberDependencies {
  readonly transport: Pick<Transport, "request">;
  readonly clock: Clock;
  /**
   * For each instance inbox: whether this connection can send to the inbox, and when that was learned. The
   * probers of all subjects share this map.
   */
  readonly reachable: Map<string, { readonly isReachable: boolean; readonly at: Instant }>;
  /** Called for each probe that is answered or denied. */
  readonly onProbeResult?: ((headers: Headers | undefined) => void) | undefined;
}

/** Receives the results of discovery probes. The id of a service instance is its inbox prefix. */
export interface DiscoveryListener {
  readonly onInstanceFound: (id: string, info: InstanceInfo, sentAt: Instant) => void;
  /** Called if the instance that has responded can be reached only through the queue group. */
  readonly onGroupFound: (sentAt: Instant) => void;
  /** Called if this client can't send to the private subject of the instance `id`. */
  readonly onUnreachable: (id: string) => void;
  /**
   * Called if a discovery probe has failed. The queued requests would fail in the same way, so they need not
   * wait any longer.
   */
  readonly onFailure: (result: RequestResult) => void;
}

/** The timeout of a probe. The timeout is long, because on a slow link even a late response is useful. */
const PROBE_TIMEOUT_MS = 30_000;
/**
 * How long the client caches whether an instance's inbox is reachable. After this time, the client tests the
 * inbox again.
 */
const REACHABILITY_TTL_MS = 60_000;

/**
 * Sends the discovery probes and health checks for one queue group subject. The receiver's transport answers
 * a probe itself, so the service never sees it. All releases of Quorate do so.
 *
 * A user's permissions, an account import or a leaf node may block messages to an instance's inbox. So an
 * instance counts as found only when a probe to the instance's own subject has been answered.
 */
export class Prober {
  /**
   * The instances whose own subject is being tested for reachability, by id. The value is the number of
   * discovery probes that had been sent when the test started.
   */
  readonly #reachabilityTests = new Map<string, number>();
  #discoveryCount = 0;
  #pendingDiscoveryCount = 0;
  #isClosed = false;

  constructor(
    private readonly groupSubject: string,
    private readonly listener: DiscoveryListener,
    private readonly dependencies: ProberDependencies,
  ) {}

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Sends a discovery probe: a probe to the queue group, for which the broker picks a random instance. */
  discover(): void {
    this.#discoveryCount += 1;
    const discoveryNumber = this.#discoveryCount;
    const sentAt = this.dependencies.clock.now();
    this.#pendingDiscoveryCount += 1;
    this.probe(this.groupSubject, (result, info) => {
      this.#pendingDiscoveryCount = Math.max(0, this.#pendingDiscoveryCount - 1);
      if (result.kind === "answer") this.#handleDiscovery(info, discoveryNumber, sentAt);
      else if (result.kind === "no-responders") this.listener.onFailure(result);
      else if (result.kind === "not-sent" || result.why !== "timeout")
        this.listener.onFailure({ kind: "not-sent" });
    });
  }

  probe(subject: string, done: (result: RequestResult, info: InstanceInfo | undefined) => void): void {
    const { transport, onProbeResult, reachable, clock } = this.dependencies;
    const { headers, read: readInstanceInfo } = newProbe();
    transport.request(subject, EMPTY_BYTES, { timeoutMs: PROBE_TIMEOUT_MS, headers }, (result) => {
      if (this.#isClosed) return;
      if (result.kind !== "answer") return done(result, undefined);
      onProbeResult?.(result.headers);
      if (subject !== this.groupSubject)
        reachable.set(inboxOf(subject), { isReachable: true, at: clock.now() });
      done(result, readInstanceInfo(result.headers));
    });
  }

  /**
   * Handles the broker's permission error for the queue group's subject. Returns true if a discovery probe
   * may have caused the error.
   */
  handleDenial(): boolean {
    if (this.#pendingDiscoveryCount === 0) return false;
    this.#pendingDiscoveryCount -= 1;
    this.dependencies.onProbeResult?.(undefined);
    return true;
  }

  isTestingReachability(id: string): boolean {
    return this.#reachabilityTests.has(id);
  }

  markUnreachable(id: string): void {
    this.#reachabilityTests.delete(id);
    this.dependencies.reachable.set(id, { isReachable: false, at: this.dependencies.clock.now() });
    this.listener.onUnreachable(id);
  }

  /** Ignores the responses that are still to come. */
  close(): void {
    this.#isClosed = true;
  }

  #handleDiscovery(info: InstanceInfo | undefined, discoveryNumber: number, sentAt: Instant): void {
    if (info === undefined) return this.listener.onGroupFound(sentAt);
    const { reachable, clock } = this.dependencies;
    for (const [id, { at }] of reachable) if (clock.now() - at >= REACHABILITY_TTL_MS) reachable.delete(id);
    const id = inboxOf(info.subject);
    const isReachable = reachable.get(id)?.isReachable;
    if (isReachable === true) return this.listener.onInstanceFound(id, info, sentAt);
    if (isReachable === false) return this.listener.onGroupFound(sentAt);
    const discoveryCountAtTestStart = this.#reachabilityTests.get(id);
    if (discoveryCountAtTestStart === undefined) this.#testReachability(id, info.subject);
    // Messages keep their order. So if the instance responds to a later discovery probe before it responds to
    // the reachability test, the test message was dropped.
    else if (discoveryNumber > discoveryCountAtTestStart) this.markUnreachable(id);
  }

  #testReachability(id: string, subject: string): void {
    const sentAt = this.dependencies.clock.now();
    this.#reachabilityTests.set(id, this.#discoveryCount);
    this.probe(subject, (result, info) => {
      this.#reachabilityTests.delete(id);
      if (result.kind === "no-responders") this.markUnreachable(id);
      else if (info !== undefined) this.listener.onInstanceFound(id, info, sentAt);
    });
  }
}
