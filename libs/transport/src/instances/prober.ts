import { EMPTY_BYTES, type Clock, type Instant } from "@quorate/base";
import { newProbe, type InstanceInfo } from "../core/instance-subjects";
import { inboxOf } from "../subject";
import type { Headers, RequestResult, Transport } from "../transport";

export interface ProberDependencies {
  readonly transport: Pick<Transport, "request">;
  readonly clock: Clock;
  /**
   * Whether this connection may send to the inbox of an instance, and when that was learned. The probers of
   * all subjects share it.
   */
  readonly reachable: Map<string, { readonly isReachable: boolean; readonly at: Instant }>;
  /** Called for each probe that is answered or denied. */
  readonly onProbeResult?: ((headers: Headers | undefined) => void) | undefined;
}

/** Gets the results of discovery probes. An instance's id is its inbox. */
export interface DiscoveryListener {
  readonly onInstanceFound: (id: string, info: InstanceInfo, sentAt: Instant) => void;
  /** Called if the instance that has responded can be reached only through the queue group. */
  readonly onGroupFound: (sentAt: Instant) => void;
  readonly onUnreachable: (id: string) => void;
  /** Called if the probe has failed. A request would have failed in the same way, so it needn't wait. */
  readonly onFailure: (result: RequestResult) => void;
}

/** The timeout of a probe. It is long, because on a slow link even a late response counts. */
const TIMEOUT_MS = 30_000;
/** How long it is remembered whether an inbox can be reached. After that, the client tests it again. */
const REACHABILITY_TTL_MS = 60_000;

/**
 * Sends the probes for one subject of a queue group. No service sees them, and the transport of every release
 * answers them.
 *
 * A user's permissions, an import or a leaf node may keep messages from an inbox. So an instance counts as
 * found only when a probe to its own subject has been answered.
 */
export class Prober {
  /**
   * The instances whose own subject is being tested, with the number of discovery probes that were sent
   * before that test.
   */
  readonly #underTest = new Map<string, number>();
  #discoveryCount = 0;
  #pendingDiscoveries = 0;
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
    const number = this.#discoveryCount;
    const sentAt = this.dependencies.clock.now();
    this.#pendingDiscoveries += 1;
    this.probe(this.groupSubject, (result, info) => {
      this.#pendingDiscoveries = Math.max(0, this.#pendingDiscoveries - 1);
      if (result.kind === "answer") this.#handleDiscovery(info, number, sentAt);
      else if (result.kind === "no-responders") this.listener.onFailure(result);
      else if (result.kind === "not-sent" || result.why !== "timeout")
        this.listener.onFailure({ kind: "not-sent" });
    });
  }

  probe(subject: string, done: (result: RequestResult, info: InstanceInfo | undefined) => void): void {
    const { transport, onProbeResult, reachable, clock } = this.dependencies;
    const { headers, read } = newProbe();
    transport.request(subject, EMPTY_BYTES, { timeoutMs: TIMEOUT_MS, headers }, (result) => {
      if (this.#isClosed) return;
      if (result.kind !== "answer") return done(result, undefined);
      onProbeResult?.(result.headers);
      if (subject !== this.groupSubject)
        reachable.set(inboxOf(subject), { isReachable: true, at: clock.now() });
      done(result, read(result.headers));
    });
  }

  /**
   * Called when the broker has denied the subject of the group. Returns true if a discovery probe may have
   * caused that.
   */
  handleDenial(): boolean {
    if (this.#pendingDiscoveries === 0) return false;
    this.#pendingDiscoveries -= 1;
    this.dependencies.onProbeResult?.(undefined);
    return true;
  }

  isTesting(id: string): boolean {
    return this.#underTest.has(id);
  }

  markUnreachable(id: string): void {
    this.#underTest.delete(id);
    this.dependencies.reachable.set(id, { isReachable: false, at: this.dependencies.clock.now() });
    this.listener.onUnreachable(id);
  }

  /** Ignores the responses that are still to come. */
  close(): void {
    this.#isClosed = true;
  }

  #handleDiscovery(info: InstanceInfo | undefined, number: number, sentAt: Instant): void {
    if (info === undefined) return this.listener.onGroupFound(sentAt);
    const { reachable, clock } = this.dependencies;
    for (const [id, { at }] of reachable) if (clock.now() - at >= REACHABILITY_TTL_MS) reachable.delete(id);
    const id = inboxOf(info.subject);
    const isReachable = reachable.get(id)?.isReachable;
    if (isReachable === true) return this.listener.onInstanceFound(id, info, sentAt);
    if (isReachable === false) return this.listener.onGroupFound(sentAt);
    const testedAfter = this.#underTest.get(id);
    if (testedAfter === undefined) this.#testReachability(id, info.subject);
    // Messages keep their order. So the test was dropped if its instance responds to a later discovery probe
    // first.
    else if (number > testedAfter) this.markUnreachable(id);
  }

  #testReachability(id: string, subject: string): void {
    const sentAt = this.dependencies.clock.now();
    this.#underTest.set(id, this.#discoveryCount);
    this.probe(subject, (result, info) => {
      this.#underTest.delete(id);
      if (result.kind === "no-responders") this.markUnreachable(id);
      else if (info !== undefined) this.listener.onInstanceFound(id, info, sentAt);
    });
  }
}
